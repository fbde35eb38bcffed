/**
 * The OAuth 2.0 client credentials grant (RFC 6749, section 4.4), as a source of credentials.
 */
import { HoldfastError } from '../../../base/errors/index.ts'
import {
  assertKnownOptions,
  type CredentialsSource,
  type IssuedCredentials,
} from '../../../model/index.ts'
import { utf8, type WireResponse } from '../../../base/world/index.ts'
import { FORM_TYPE } from './layout.ts'

/** The options of `oauthClientCredentials`. */
export interface OAuthClientOptions {
  /** The token endpoint. It must use HTTPS, unless it is on this machine. */
  readonly tokenUrl: string
  readonly clientId: string
  readonly clientSecret: string
  /** The scopes to request, separated by spaces. @defaultValue the provider's default */
  readonly scope?: string | undefined
}

const RESPONSE_BYTES_MAX = 65_536

/** The error codes of RFC 6749, section 5.2. Other text in a response could repeat a secret. */
const ERROR_CODE =
  /^(invalid_(request|client|grant|scope)|unauthorized_client|unsupported_grant_type)$/

/**
 * Returns credentials that exchange a client ID and secret for bearer tokens. The client
 * authenticates with HTTP Basic. Redirects are not followed.
 *
 * @throws HF_CONFIG_INVALID if the URL is not secure, or the ID or the secret is missing.
 * @example
 * const paypal = oauthClientCredentials({
 *   tokenUrl: 'https://api-m.paypal.com/v1/oauth2/token',
 *   clientId,
 *   clientSecret,
 * })
 */
export function oauthClientCredentials(options: OAuthClientOptions): CredentialsSource {
  const known = ['tokenUrl', 'clientId', 'clientSecret', 'scope']
  assertKnownOptions('oauthClientCredentials', options, known)
  const { tokenUrl, clientId, clientSecret, scope } = options
  const url = URL.parse(tokenUrl)
  if (url === null || !isSecure(url) || url.username !== '' || url.password !== '')
    throw invalidConfig('the token URL must be an https URL without a user name or password')
  if (!clientId || !clientSecret) throw invalidConfig('the client ID and secret must not be empty')
  const basic = btoa(`${encodeURIComponent(clientId)}:${encodeURIComponent(clientSecret)}`)
  const form = new URLSearchParams({ grant_type: 'client_credentials', ...(scope && { scope }) })
  return async ({ network, signal, deadlineMs }) => {
    const response = await network.send(url.origin, {
      method: 'POST',
      path: `${url.pathname}${url.search}`,
      headers: {
        accept: 'application/json',
        authorization: `Basic ${basic}`,
        'content-type': FORM_TYPE,
        'user-agent': 'holdfast',
      },
      body: utf8(form.toString()),
      signal,
      responseBytesMax: RESPONSE_BYTES_MAX,
      // Without TLS the endpoint is on this machine, and a proxy would be able to read the secret.
      external: url.protocol === 'https:' ? { deadlineMs } : undefined,
    })
    return readToken(response)
  }
}

function isSecure({ protocol, hostname }: URL): boolean {
  const isLocal = ['localhost', '127.0.0.1', '[::1]'].includes(hostname)
  return protocol === 'https:' || (protocol === 'http:' && isLocal)
}

function readToken({ status, body }: WireResponse): IssuedCredentials {
  const {
    access_token: token,
    token_type: type = 'bearer',
    expires_in: seconds,
    error,
  } = parse(body)
  if (status !== 200) {
    const code = typeof error === 'string' && ERROR_CODE.test(error) ? ` (${error})` : ''
    throw notIssued(`the token endpoint responded with status ${status}${code}`)
  }
  if (typeof token !== 'string' || token === '' || String(type).toLowerCase() !== 'bearer')
    throw notIssued('the token endpoint did not return a bearer token')
  // Some providers send the number as a string.
  const expiresInMs = Number(seconds) > 0 ? Number(seconds) * 1_000 : undefined
  return { headers: { authorization: `Bearer ${token}` }, expiresInMs }
}

function parse(body: Uint8Array): Readonly<Record<string, unknown>> {
  try {
    return Object(JSON.parse(new TextDecoder().decode(body)))
  } catch {
    // The parser's message would quote the body.
    return {}
  }
}

function invalidConfig(problem: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', { detail: `OAuth client credentials: ${problem}` })
}

function notIssued(detail: string): HoldfastError {
  return new HoldfastError('HF_CALL_NOT_SENT', { detail })
}
