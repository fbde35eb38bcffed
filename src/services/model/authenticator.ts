/**
 * An authenticator finds a credential in a public request and converts it to a principal.
 */
import type { HoldfastError } from '../../core/base/errors/error.ts'
import type { World } from '../../core/base/world/world.ts'
import type { Environment, Use } from '../../core/model/dependency.ts'
import type { SqlExecutor } from '../../core/model/executor.ts'

/**
 * A value, or a function that reads it when the service starts, from the environment or from one of
 * the service's `dependencies`.
 */
export type Setting<T> = T | ((environment: Environment, use: Use) => T | undefined)

/** Where a credential is sent, as an OpenAPI 3.1 Security Scheme Object. */
export type SecurityScheme =
  | { readonly type: 'http'; readonly scheme: string; readonly bearerFormat?: string }
  | { readonly type: 'apiKey'; readonly in: 'header' | 'cookie'; readonly name: string }

/** The context in which a credential is checked. */
export interface CredentialContext {
  /** The token, the API key, or the value of the cookie or header: 1 to 8,192 characters. */
  readonly credential: string
  /** Reads the service's database. Each statement runs in its own read-only transaction. */
  readonly db: SqlExecutor
  /** Returns one of the service's `dependencies`. */
  readonly use: Use
  /** Aborts at the request's deadline. */
  readonly signal: AbortSignal
}

/**
 * Returns the principal that a credential belongs to, or `undefined` if the credential is invalid.
 * The result is parsed with the contract's `principal` schema.
 */
export type ToPrincipal = (
  context: CredentialContext,
) => Promise<object | undefined> | object | undefined

/** What an authenticator receives when its service starts. */
export interface AuthenticatorHost {
  readonly world: World
  readonly environment: Environment
  readonly use: Use
  /** Logs a failure that no request is waiting for. The error must not contain a secret. */
  readonly report: (error: HoldfastError) => void
}

/** An authenticator of one running service. */
export interface Verifier {
  /** Like `ToPrincipal`, but can also explain to the client why the credential is invalid. */
  readonly verify: (context: CredentialContext) => ReturnType<ToPrincipal> | Promise<Unverified>
  /** Returns when a verified credential expires, in Unix ms. @defaultValue unknown */
  readonly expiresAtMs?: (credential: string) => number | undefined
  /** For a cookie: the other origins whose pages may send commands. @defaultValue none */
  readonly trustedOrigins?: readonly string[]
}

/** Says why a credential was not accepted. The reason is sent to the client. */
export class Unverified {
  /** `'unavailable'` means that the credential could not be checked and may be valid. */
  readonly kind: 'invalid' | 'unavailable'
  readonly reason: string

  constructor(kind: Unverified['kind'], reason: string) {
    this.kind = kind
    this.reason = reason
  }
}

/**
 * A way to authenticate. Create one with `jwt`, `apiKey`, `sessionCookie`, `gatewayHeader` or
 * `applicationUser`.
 */
export interface Authenticator {
  readonly kind: 'jwt' | 'apiKey' | 'sessionCookie' | 'gatewayHeader' | 'applicationUser'
  readonly securityScheme: SecurityScheme
  /** For `jwt`: the audience, if the declaration states it. Development tokens include it. */
  readonly audience?: string | undefined
  /** For `jwt` with a shared secret: the algorithm and the issuer that development tokens need. */
  readonly hmac?: { readonly algorithm: string; readonly issuer: string | undefined } | undefined
  /** For `jwt`: the required `typ` header. Development tokens have it. */
  readonly typ?: string | undefined
  /** Reads the settings and creates the state of one running service. @throws HF_CONFIG_INVALID */
  readonly start: (host: AuthenticatorHost) => Verifier
}

/** Returns the value of a setting. */
export function readSetting<T extends string | readonly string[]>(
  setting: Setting<T>,
  { environment, use }: AuthenticatorHost,
): T | undefined {
  return typeof setting === 'function' ? setting(environment, use) : setting
}

/** Returns the word before the token in `Authorization`, for the first authenticator that reads one. */
export function schemeName(authenticators: readonly Authenticator[]): string {
  const [name = 'bearer'] = authenticators.flatMap(({ securityScheme: each }) =>
    each.type === 'http' ? each.scheme : [],
  )
  return name === 'bearer' ? 'Bearer' : name
}
