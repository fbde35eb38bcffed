/**
 * Signs JSON Web Tokens with an Ed25519 key that is derived from a secret, or with HMAC if the
 * system's first `jwt` uses a shared secret.
 *
 * Signing is synchronous and deterministic, so that it works in a simulation.
 */
import { createHash, createHmac, createPrivateKey, createPublicKey, sign } from 'node:crypto'
import { type Clock, nodeClock, type System } from 'holdfast/internal'

/** The claims of a token. They override the issuer's `iss`, `aud`, `iat` and `exp` (24 hours). */
export interface TokenClaims {
  readonly [claim: string]: unknown
  readonly sub: string
}

/** Issues tokens. */
export interface TestIssuer {
  /** The variables that make `jwt()` trust this issuer. */
  readonly environment: Readonly<
    Record<
      'HOLDFAST_JWT_ISSUER' | 'HOLDFAST_JWT_AUDIENCE' | 'HOLDFAST_JWT_JWKS' | 'HOLDFAST_JWT_SECRET',
      string
    >
  >
  /** Returns a signed token, for the `Authorization` header. */
  token(claims: TokenClaims): string
}

/** Options for `createTestIssuer`. */
export interface TestIssuerOptions {
  /**
   * Tokens name every audience that this system's services declare, and have the first `typ` that one
   * of them requires.
   *
   * @defaultValue none
   */
  readonly system?: Pick<System, 'services'>
  /** Determines the signing key. @defaultValue a constant, so anyone can sign such tokens */
  readonly secret?: string
  /** Signs the tokens if the system's first `jwt` uses a shared secret. @defaultValue derived from `secret` */
  readonly sharedSecret?: string | undefined
  /** @defaultValue the real clock */
  readonly clock?: Pick<Clock, 'wallMs'>
}

const NAME = 'holdfast-dev'
const LIFETIME_SECONDS = 86_400

/** The bytes that precede the 32-byte seed of an Ed25519 key in PKCS #8 (RFC 8410, section 7). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex')

/** Creates a token issuer. Never make a production service trust one. */
export function createTestIssuer(options: TestIssuerOptions = {}): TestIssuer {
  const { system, secret = NAME, clock = nodeClock } = options
  const seed = createHash('sha256').update(secret).digest()
  const der = Buffer.concat([PKCS8_PREFIX, seed])
  const key = createPrivateKey({ key: der, format: 'der', type: 'pkcs8' })
  const publicKey = createPublicKey(key).export({ format: 'jwk' })
  const header = { alg: 'EdDSA', kid: publicKey.x?.slice(0, 8) }
  const authenticators = (system?.services ?? []).flatMap((service) => service.authenticators)
  const audiences = authenticators.flatMap(({ audience }) => audience ?? [])
  const [typ] = authenticators.flatMap((each) => each.typ ?? [])
  const aud = [...new Set([NAME, ...audiences])]
  const hmac = authenticators.find(({ kind }) => kind === 'jwt')?.hmac
  const { sharedSecret = createHash('sha256').update(seed).digest('hex') } = options
  const signatureOf = (text: string): Buffer =>
    hmac === undefined
      ? sign(null, Buffer.from(text), key)
      : createHmac(hmac.algorithm.replace('HS', 'sha'), sharedSecret).update(text).digest()
  return {
    environment: {
      HOLDFAST_JWT_ISSUER: NAME,
      HOLDFAST_JWT_AUDIENCE: NAME,
      HOLDFAST_JWT_JWKS: JSON.stringify({ keys: [{ ...publicKey, ...header }] }),
      HOLDFAST_JWT_SECRET: sharedSecret,
    },
    token: (claims) => {
      const iat = Math.floor(clock.wallMs() / 1_000)
      const payload = {
        iss: hmac?.issuer ?? NAME,
        aud,
        iat,
        exp: iat + LIFETIME_SECONDS,
        ...claims,
      }
      const head = hmac === undefined ? header : { alg: hmac.algorithm }
      const signed = `${encodePart({ ...head, typ })}.${encodePart(payload)}`
      return `${signed}.${signatureOf(signed).toString('base64url')}`
    },
  }
}

function encodePart(part: object): string {
  return Buffer.from(JSON.stringify(part)).toString('base64url')
}
