/** What both subjects of `transfer-production` share: the tables, the users' tokens and the telemetry settings. */
import { createPrivateKey, createPublicKey, generateKeyPairSync } from 'node:crypto'
import { type JSONWebKeySet, SignJWT } from 'jose'
import { TENANTS, USERS } from './workload.ts'

/** The folder of the migration that creates the tables, their policies and the role. */
export const MIGRATIONS = new URL('./migrations/', import.meta.url)

/** The role to which row-level security applies. */
export const TENANT_ROLE = 'bank_tenant'

/** What a server requires of a token. */
export const TOKEN_CHECKS = {
  issuer: 'https://issuer.example',
  audience: 'bank',
  algorithms: ['RS256'],
}

/** The surroundings of a production server. */
export interface Production {
  /** The issuer's private key, from `generateSigningKey`. */
  readonly signingKey: string
  /** The origin of an OTLP collector. */
  readonly collector: string
}

/** Returns a new RSA key as PEM. */
export function generateSigningKey(): string {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 })
  return privateKey.export({ type: 'pkcs8', format: 'pem' })
}

/** Returns the key set that the issuer would publish. */
export function toKeySet(signingKey: string): JSONWebKeySet {
  return { keys: [{ ...createPublicKey(signingKey).export({ format: 'jwk' }), kid: 'bench' }] }
}

/** Returns the tokens of the first `users` users. */
export function signTokens(signingKey: string, users = USERS): Promise<readonly string[]> {
  const key = createPrivateKey(signingKey)
  return Promise.all(
    Array.from({ length: users }, (_, user) =>
      new SignJWT({ sub: `user-${user}`, org: `tenant-${user % TENANTS}` })
        .setProtectedHeader({ alg: 'RS256', kid: 'bench' })
        .setIssuer(TOKEN_CHECKS.issuer)
        .setAudience(TOKEN_CHECKS.audience)
        .setExpirationTime('1d')
        .sign(key),
    ),
  )
}
