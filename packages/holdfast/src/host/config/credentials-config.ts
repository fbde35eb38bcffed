/**
 * Reads the credentials of an external service from environment variables. No problem that it
 * reports contains a value.
 */
import { isHoldfastError } from '../../base/errors/index.ts'
import type { Environment, ExternalCredentials } from '../../model/index.ts'
import { oauthClientCredentials } from '../../rpc/index.ts'

const HEADER =
  /^(?!holdfast-|content-|host|connection|idempotency-key|trace)([\w-]+):\s*([\t\x20-\x7e]+)$/i

/** `suffix` is the service's name as it appears in variables, such as `PAYPAL`. */
export function readCredentials(
  environment: Environment,
  suffix: string,
  problems: string[],
): ExternalCredentials | undefined {
  const name = `HOLDFAST_CREDENTIALS_${suffix}`
  const text = environment[name]
  const oauth = readOAuth(environment, suffix, problems)
  if (text === undefined || text === '') return oauth
  if (oauth !== undefined) problems.push(`set either ${name} or HOLDFAST_OAUTH_URL_${suffix}`)
  const [, header, value] = HEADER.exec(text) ?? []
  if (header !== undefined && value !== undefined) return { [header.toLowerCase()]: value }
  problems.push(
    `${name} must be one header, such as 'authorization: Bearer …' (its value is not shown)`,
  )
  return undefined
}

function readOAuth(
  environment: Environment,
  suffix: string,
  problems: string[],
): ExternalCredentials | undefined {
  const required = [
    `HOLDFAST_OAUTH_URL_${suffix}`,
    `HOLDFAST_OAUTH_CLIENT_ID_${suffix}`,
    `HOLDFAST_OAUTH_CLIENT_SECRET_${suffix}`,
  ]
  const [tokenUrl, clientId, clientSecret] = required.map((name) => environment[name])
  const scope = environment[`HOLDFAST_OAUTH_SCOPE_${suffix}`]
  if (!tokenUrl && !clientId && !clientSecret && !scope) return undefined
  if (!tokenUrl || !clientId || !clientSecret) {
    const missing = required.filter((name) => !environment[name])
    problems.push(`OAuth client credentials also need ${missing.join(' and ')}`)
    return undefined
  }
  try {
    return oauthClientCredentials({ tokenUrl, clientId, clientSecret, scope })
  } catch (error) {
    if (!isHoldfastError(error)) throw error
    problems.push(`HOLDFAST_OAUTH_URL_${suffix}: ${error.detail}`)
    return undefined
  }
}
