/**
 * Reads the credentials of an external service from environment variables. No problem that it
 * reports contains a value.
 */
import type { Environment } from '../../core/model/dependency.ts'
import type { ExternalCredentials } from '../../calls/model/external-credentials.ts'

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
  if (text === undefined || text === '') return undefined
  const [, header, value] = HEADER.exec(text) ?? []
  if (header !== undefined && value !== undefined) return { [header.toLowerCase()]: value }
  problems.push(
    `${name} must be one header, such as 'authorization: Bearer …' (its value is not shown)`,
  )
  return undefined
}
