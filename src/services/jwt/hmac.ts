/**
 * Verifies tokens that are signed with a shared secret (RFC 7518, section 3.2).
 */
import type { JWTVerifyOptions, JWTVerifyResult } from 'jose'
import { JWSSignatureVerificationFailed } from 'jose/errors'
import { jwtVerify } from 'jose/jwt/verify'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { utf8 } from '../../core/base/world/node.ts'

/** Checks the signature and the claims of a token. @throws the errors of jose. */
export type VerifyToken = (token: string, checks: JWTVerifyOptions) => Promise<JWTVerifyResult>

/** Accepts a signature by any of the secrets. @throws HF_CONFIG_INVALID if one could be guessed. */
export function openSecrets(
  secrets: readonly string[],
  algorithms: readonly string[],
): VerifyToken {
  // The RFC requires a key that is as long as the hash.
  const bytesMin = Math.max(...algorithms.map((name) => Number(name.slice('HS'.length)) / 8))
  const keys = secrets.map((each) => utf8(each))
  if (keys.length === 0 || keys.some(({ length }) => length < bytesMin)) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `jwt: a secret must have at least ${bytesMin} bytes`,
      fix: `Generate one with \`openssl rand -base64 ${bytesMin}\`.`,
    })
  }
  // A public key is no secret, so anyone could sign with it.
  if (secrets.some((each) => /^\s*(?:-----BEGIN|\{\s*")/.test(each))) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: 'jwt: the secret is a key in PEM or JSON format',
      fix: 'Pass public keys as `jwks` instead.',
    })
  }
  return async (token, checks) => {
    for (const key of keys) {
      try {
        return await jwtVerify(token, key, checks)
      } catch (error) {
        if (!(error instanceof JWSSignatureVerificationFailed)) throw error
      }
    }
    throw new JWSSignatureVerificationFailed()
  }
}
