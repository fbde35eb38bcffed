/**
 * The authenticators that pass a credential to a function of the application. `jwt` is in
 * `services/jwt`.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import { assertKnownOptions, invalidDeclaration } from '../../core/model/options.ts'
import {
  type Authenticator,
  type AuthenticatorHost,
  readSetting,
  type SecurityScheme,
  type Setting,
  type ToPrincipal,
} from '../model/authenticator.ts'

/** Options for `apiKey`. */
export interface ApiKeyOptions {
  /** The header that carries the key. @defaultValue `Authorization: Bearer <key>` */
  readonly header?: string
  /** Returns the user who owns the credential, or `undefined` to reject it. */
  readonly toPrincipal: ToPrincipal
}

/**
 * Authenticates with an API key or another opaque token. An unknown key gets a 401.
 *
 * @throws HF_DECLARATION_INVALID if an option is unknown or invalid.
 */
export function apiKey(options: ApiKeyOptions): Authenticator {
  assertKnownOptions('apiKey', options, ['header', 'toPrincipal'])
  const { header, toPrincipal: verify } = options
  const securityScheme: SecurityScheme =
    header === undefined ? { type: 'http', scheme: 'bearer' } : named('apiKey', 'header', header)
  return { kind: 'apiKey', securityScheme, start: () => ({ verify }) }
}

/** Options for `sessionCookie`. */
export interface SessionCookieOptions {
  /** The name of the cookie. */
  readonly name: string
  /**
   * The other origins whose pages may send commands with the cookie, such as
   * `'https://app.example.com'`.
   *
   * @defaultValue none
   */
  readonly trustedOrigins?: Setting<readonly string[]>
  /** Returns the user who owns the credential, or `undefined` to reject it. */
  readonly toPrincipal: ToPrincipal
}

/**
 * Authenticates with a session cookie. A request with an unknown session is anonymous, so that the
 * user can still sign in. A command that a page of an untrusted origin sent with the cookie gets a
 * 403, which prevents cross-site request forgery.
 *
 * @throws HF_DECLARATION_INVALID if an option is unknown or invalid.
 */
export function sessionCookie(options: SessionCookieOptions): Authenticator {
  assertKnownOptions('sessionCookie', options, ['name', 'trustedOrigins', 'toPrincipal'])
  return {
    kind: 'sessionCookie',
    securityScheme: named('sessionCookie', 'cookie', options.name),
    start: (host) => ({
      verify: options.toPrincipal,
      trustedOrigins: readOrigins('sessionCookie', options.trustedOrigins, host),
    }),
  }
}

/** Options for `gatewayHeader`. */
export interface GatewayHeaderOptions {
  /** The header that the gateway sets. The gateway must remove it from the requests of clients. */
  readonly header: string
  /** @defaultValue a principal whose `id` is the value of the header */
  readonly toPrincipal?: ToPrincipal
}

/**
 * Trusts the user that a gateway has authenticated. The header gets a 401 unless the connection
 * comes from an address in `HOLDFAST_TRUSTED_PROXIES`.
 *
 * @throws HF_DECLARATION_INVALID if an option is unknown or invalid.
 */
export function gatewayHeader(options: GatewayHeaderOptions): Authenticator {
  assertKnownOptions('gatewayHeader', options, ['header', 'toPrincipal'])
  const verify: ToPrincipal = options.toPrincipal ?? (({ credential }) => ({ id: credential }))
  const securityScheme = named('gatewayHeader', 'header', options.header)
  return { kind: 'gatewayHeader', securityScheme, start: () => ({ verify }) }
}

/** Options for `applicationUser`. Without `cookie` or `header`, clients send a bearer token. */
export interface ApplicationUserOptions extends Pick<SessionCookieOptions, 'trustedOrigins'> {
  /** The name of the application's session cookie. @defaultValue none */
  readonly cookie?: string
  /** The header that carries the application's credential. @defaultValue none */
  readonly header?: string
}

/**
 * Trusts the user that the surrounding application has authenticated and passes with the option
 * `user` of its adapter (docs/services/mounting.md). Holdfast does not verify the credential. The options
 * name it for OpenAPI and `Vary`. Unless a command carries the token or the header, it is protected
 * against cross-site request forgery as with `sessionCookie`.
 *
 * @throws HF_DECLARATION_INVALID if an option is unknown or invalid.
 */
export function applicationUser(options: ApplicationUserOptions = {}): Authenticator {
  const kind = 'applicationUser'
  assertKnownOptions(kind, options, ['cookie', 'header', 'trustedOrigins'])
  const { cookie, header } = options
  if (cookie !== undefined && header !== undefined)
    throw invalidDeclaration(kind, 'set either cookie or header, not both')
  let securityScheme: SecurityScheme = { type: 'http', scheme: 'bearer' }
  if (cookie !== undefined) securityScheme = named(kind, 'cookie', cookie)
  if (header !== undefined) securityScheme = named(kind, 'header', header)
  return {
    kind,
    securityScheme,
    start: (host) => ({
      verify: ({ credential }): object => JSON.parse(credential),
      trustedOrigins: readOrigins(kind, options.trustedOrigins, host),
    }),
  }
}

function readOrigins(
  where: string,
  setting: Setting<readonly string[]> | undefined,
  host: AuthenticatorHost,
): readonly string[] {
  const origins = readSetting(setting ?? [], host) ?? []
  const invalid = origins.find((each) => URL.parse(each)?.origin !== each)
  if (invalid === undefined) return origins
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `${where}: trustedOrigins has '${invalid}', which is not an origin such as https://app.example.com`,
  })
}

function named(where: string, location: 'header' | 'cookie', name: unknown): SecurityScheme {
  if (typeof name !== 'string' || !/^[\w.-]{1,128}$/.test(name))
    throw invalidDeclaration(where, `'${String(name)}' is not a valid ${location} name`)
  return { type: 'apiKey', in: location, name: location === 'header' ? name.toLowerCase() : name }
}
