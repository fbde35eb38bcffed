/**
 * `holdfast/jwt` authenticates public requests with JSON Web Tokens. It is a separate entry point,
 * so that only programs that use it load jose.
 */
import type { JWTVerifyGetKey } from 'jose'
import { JWTClaimValidationFailed, JWTExpired } from 'jose/errors'
import { decodeJwt } from 'jose/jwt/decode'
import { jwtVerify } from 'jose/jwt/verify'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { assertKnownOptions, assertOneOf, invalidDeclaration } from '../../core/model/options.ts'
import {
  type Authenticator,
  type AuthenticatorHost,
  type CredentialContext,
  readSetting,
  type Setting,
  Unverified,
  type Verifier,
} from '../model/authenticator.ts'
import { HTTP_TOKEN } from '../../calls/model/http-route.ts'
import { toDate } from '../../core/base/world/timestamp.ts'
import { utf8 } from '../../core/base/world/node.ts'
import { KeysUnavailable, parseKeySet, RemoteKeySet } from './key-set.ts'
import { openSecrets, type VerifyToken } from './hmac.ts'

/** The claims of a verified token. */
export interface JwtClaims {
  readonly [claim: string]: unknown
  readonly sub: string
}

/** Options for `jwt`. A function reads its value when the service starts. */
export interface JwtOptions {
  /** The word before the token in `Authorization`, in any case. @defaultValue 'Bearer' */
  readonly scheme?: string
  /**
   * The secret that signs the tokens, in place of `jwks`, or several during a rotation. It is used as
   * UTF-8, and needs 32 bytes for HS256, 48 for HS384 and 64 for HS512. With a secret, `issuer` has no
   * default, and is checked only if you declare it.
   *
   * @defaultValue `HOLDFAST_JWT_SECRET` if `algorithms` are HS algorithms, and otherwise none
   */
  readonly secret?: Setting<string | readonly string[]>
  /** A value that the `aud` claim must contain. @defaultValue `HOLDFAST_JWT_AUDIENCE` */
  readonly audience?: Setting<string>
  /** The exact value of the `iss` claim. @defaultValue `HOLDFAST_JWT_ISSUER` */
  readonly issuer?: Setting<string>
  /**
   * The HTTPS URL of the issuer's JSON Web Key Set, or the key set itself as JSON text.
   *
   * @defaultValue `HOLDFAST_JWT_JWKS`
   */
  readonly jwks?: Setting<string>
  /**
   * The accepted algorithms. HS algorithms cannot be combined with others.
   *
   * @defaultValue HS256 with `secret`, and otherwise all RS, PS and ES algorithms, EdDSA and Ed25519
   */
  readonly algorithms?: readonly string[]
  /**
   * The required `typ` header, such as `'at+jwt'` for access tokens (RFC 9068). It keeps the issuer's
   * other tokens, such as ID tokens, from being accepted. Case and the prefix `application/` are ignored.
   *
   * @defaultValue any type, or none
   */
  readonly typ?: string
  /**
   * Converts the claims to a principal, or returns `undefined` to reject the token. The result is
   * parsed with the contract's `principal` schema.
   *
   * @defaultValue `{ id: claims.sub }`
   */
  readonly toPrincipal?: (
    claims: JwtClaims,
    context: Omit<CredentialContext, 'credential'>,
  ) => Promise<object | undefined> | object | undefined
}

const HMAC_ALGORITHMS = ['HS256', 'HS384', 'HS512']

const PUBLIC_KEY_ALGORITHMS = [
  ...['RS', 'PS', 'ES'].flatMap((family) => [256, 384, 512].map((bits) => `${family}${bits}`)),
  'EdDSA',
  'Ed25519',
]

/** The variable that holds each setting by default. */
const VARIABLES = {
  audience: 'HOLDFAST_JWT_AUDIENCE',
  issuer: 'HOLDFAST_JWT_ISSUER',
  jwks: 'HOLDFAST_JWT_JWKS',
  secret: 'HOLDFAST_JWT_SECRET',
} as const

const AUDIENCE_FIX =
  'Sign your tokens with an `aud` claim that nothing else with this secret uses, and pass it as `audience` or in ' +
  'HOLDFAST_JWT_AUDIENCE. Tokens without it get a 401, so add the claim first, and wait until they have expired.'

/** The allowed difference between the issuer's clock and ours. */
const CLOCK_TOLERANCE_SECONDS = 5

/**
 * Authenticates with `Authorization: Bearer <token>`. The token must be signed with a key of the
 * issuer and have valid `iss`, `aud`, `exp` and `sub` claims. Any other token gets a 401. See
 * `secret` for tokens that you sign yourself.
 *
 * Keys are fetched again after 5 minutes, or when a token names an unknown key, but at most once in
 * 10 seconds. Known keys stay valid while the issuer is unreachable. A missing or invalid setting
 * stops the service from starting, with HF_CONFIG_INVALID.
 *
 * @throws HF_DECLARATION_INVALID if an option or algorithm is unknown, or a secret is combined with
 *   public keys.
 * @see RFC 7519, RFC 8725 (best current practices) and RFC 6750
 */
export function jwt(options: JwtOptions = {}): Authenticator {
  const valid = [
    'scheme',
    'secret',
    'audience',
    'issuer',
    'jwks',
    'algorithms',
    'typ',
    'toPrincipal',
  ]
  assertKnownOptions('jwt', options, valid)
  const algorithms = resolveAlgorithms(options)
  const algorithm = algorithms.find(isHmac)
  const { typ, scheme = 'bearer' } = options
  if (typ !== undefined && (typeof typ !== 'string' || typ === ''))
    throw invalidDeclaration('jwt', "typ must be a type such as 'at+jwt'")
  if (!HTTP_TOKEN.test(scheme))
    throw invalidDeclaration('jwt', "scheme must be one word, such as 'Token'")
  const issuer = typeof options.issuer === 'string' ? options.issuer : undefined
  return {
    kind: 'jwt',
    securityScheme: {
      type: 'http',
      scheme: scheme.replace(/^bearer$/i, 'bearer'),
      bearerFormat: 'JWT',
    },
    audience: typeof options.audience === 'string' ? options.audience : undefined,
    hmac: algorithm === undefined ? undefined : { algorithm, issuer },
    typ,
    start: (host) => createVerifier(options, algorithms, host),
  }
}

function isHmac(algorithm: string): boolean {
  return HMAC_ALGORITHMS.includes(algorithm)
}

/** The declaration alone chooses the kind of key, so neither a token nor a variable can change it. */
function resolveAlgorithms(options: JwtOptions): readonly string[] {
  const { secret, jwks } = options
  const { algorithms = secret === undefined ? PUBLIC_KEY_ALGORITHMS : ['HS256'] } = options
  if (algorithms.length === 0) throw invalidDeclaration('jwt', 'algorithms must not be empty')
  for (const each of algorithms)
    assertOneOf('jwt', 'an algorithm', each, [...PUBLIC_KEY_ALGORITHMS, ...HMAC_ALGORITHMS])
  const usesSecret = secret !== undefined || algorithms.some(isHmac)
  const usesKeys = jwks !== undefined || !algorithms.every(isHmac)
  if (!usesSecret || !usesKeys) return algorithms
  throw invalidDeclaration(
    'jwt',
    'a secret or an HS algorithm cannot be combined with public keys. Declare one `jwt` for each',
  )
}

function createVerifier(
  options: JwtOptions,
  algorithms: readonly string[],
  host: AuthenticatorHost,
): Verifier {
  const read = <T extends string | readonly string[]>(
    name: keyof typeof VARIABLES,
    setting: Setting<T> | undefined,
    fix?: string,
  ): T | string => {
    const variable = VARIABLES[name]
    if (setting === undefined)
      return (
        host.environment[variable] || throwInvalid(`${name} has no value. Set ${variable}`, fix)
      )
    return readSetting(setting, host) || throwInvalid(`${name} has no value`, fix)
  }
  const usesSecret = algorithms.some(isHmac)
  const { issuer, audience } = options
  const checks = {
    ...(usesSecret && issuer === undefined ? {} : { issuer: read('issuer', issuer) }),
    audience: read('audience', audience, usesSecret ? AUDIENCE_FIX : undefined),
    algorithms: [...algorithms],
    ...(options.typ === undefined ? {} : { typ: options.typ }),
    requiredClaims: ['exp', 'sub'],
    clockTolerance: CLOCK_TOLERANCE_SECONDS,
  }
  const verifyToken = usesSecret
    ? openSecrets([read('secret', options.secret)].flat(), algorithms)
    : verifyWith(openKeySet(read('jwks', options.jwks), host))
  const { toPrincipal = ({ sub }) => ({ id: sub }) } = options
  return {
    expiresAtMs,
    verify: async ({ credential, ...context }) => {
      // Another issuer's token must neither cause nor wait for a fetch of this issuer's keys.
      if (checks.issuer !== undefined && namesOtherIssuer(credential, checks.issuer))
        return new Unverified('invalid', "the 'iss' claim is missing or invalid")
      const currentDate = toDate(host.world.clock.wallMs())
      const result = await verifyToken(credential, { ...checks, currentDate }).catch(explain)
      if (result instanceof Unverified) return result
      const { sub } = result.payload
      if (typeof sub !== 'string') return new Unverified('invalid', "the 'sub' claim is invalid")
      return toPrincipal({ ...result.payload, sub }, context)
    },
  }
}

/** Another authenticator may have accepted the credential, so it need not be a token. */
function expiresAtMs(token: string): number | undefined {
  try {
    const { exp } = decodeJwt(token)
    return typeof exp === 'number' ? exp * 1_000 : undefined
  } catch {
    return undefined
  }
}

function verifyWith(findKey: JWTVerifyGetKey): VerifyToken {
  return (token, checks) => jwtVerify(token, findKey, checks)
}

/** The claim is not verified yet, so it can only be a reason to reject the token. */
function namesOtherIssuer(token: string, issuer: string): boolean {
  try {
    return decodeJwt(token).iss !== issuer
  } catch {
    return true
  }
}

/** The errors of jose hold the token's claims, so they are neither logged nor passed on. */
function explain(error: unknown): Unverified {
  if (error instanceof KeysUnavailable)
    return new Unverified('unavailable', "the token's signing key cannot be fetched")
  if (error instanceof JWTExpired) return new Unverified('invalid', 'the token has expired')
  if (error instanceof JWTClaimValidationFailed) {
    const part = error.claim === 'typ' ? 'header' : 'claim'
    return new Unverified('invalid', `the '${error.claim}' ${part} is missing or invalid`)
  }
  return new Unverified('invalid', 'the token is not signed with a key of the issuer')
}

function openKeySet(jwks: string, host: AuthenticatorHost): JWTVerifyGetKey {
  const url = URL.parse(jwks)
  if (url === null) {
    try {
      return parseKeySet(utf8(jwks))
    } catch {
      return throwInvalid('jwks is neither a URL nor a JSON Web Key Set')
    }
  }
  const isLoopback = ['localhost', '127.0.0.1', '[::1]'].includes(url.hostname)
  if (url.protocol !== 'https:' && !(url.protocol === 'http:' && isLoopback))
    throwInvalid('jwks must be an https:// URL, unless it is on this machine')
  if (url.username !== '' || url.password !== '')
    throwInvalid('the jwks URL must not contain a user name or password')
  const keySet = new RemoteKeySet(url, host)
  return async (...token) => keySet.find(...token)
}

function throwInvalid(problem: string, fix?: string): never {
  throw new HoldfastError('HF_CONFIG_INVALID', { detail: `jwt: ${problem}`, fix })
}
