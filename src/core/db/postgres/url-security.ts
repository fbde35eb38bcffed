/**
 * Checks the parameters of a database URL that concern security. `pg` ignores those that it does not know, and would
 * then connect without the protection that they ask for.
 *
 * Invariants:
 *   security-parameters-are-never-ignored: A parameter that asks for a protection is applied or refused.
 */
import { HoldfastError } from '../../base/errors/error.ts'

/** Matches the names that libpq, JDBC, Prisma and other drivers have for TLS and authentication, in any spelling. */
const CONCERNS_SECURITY = /sl.?m|ssl|tls|gss|krb|cert|crypt|secur|scram|auth|peer|binding/i

/** `pg` applies these, except the last, which `channel-binding.ts` applies. */
const APPLIED = [
  /^ssl=(?:true|1|no-verify)$/,
  /^(?:sslmode|sslrootcert|sslcert|sslkey|sslnegotiation)=/,
  /^channel_binding=(?:require|prefer)$/,
]

/** These ask for no protection, or for what `pg` does anyway. */
const HARMLESS = [
  /=(?:disable|false|0|)$/,
  /^(?:sslaccept=accept_invalid_certs|gssencmode=prefer|sslsni=1)$/,
]

/** With these, libpq and Prisma verify the server with the usual certificate authorities. */
const MEANS_VERIFY_FULL = new Set(['sslrootcert=system', 'sslaccept=strict'])

/** A parameter after one of these characters becomes a part of the database's name or of another value. */
const MISPLACED = /(?:^[^?]*&|\?.*\?|[;#])(?:ssl\w*|channel_binding)=/is

/**
 * Returns a URL in which `pg` understands each parameter about security.
 *
 * @param isHidden - True if an error must not name a parameter, because it may be a part of the password.
 * @throws HF_CONFIG_INVALID (effect none)
 */
export function translateSecurityParameters(url: string, isHidden: boolean): string {
  if (MISPLACED.test(url.slice(url.indexOf('@') + 1)))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: 'the database URL has a parameter about TLS in a place where it would be ignored',
      fix: 'Write `?` before the first parameter, and `&` before each further one.',
    })
  const [, base, query] = /^([^?#]*)\?([^#]*)/s.exec(url) ?? []
  if (query === undefined) return url
  const pairs = query.split('&')
  const kept = pairs.filter((pair) => !MEANS_VERIFY_FULL.has(pair))
  for (const [name, value] of new URLSearchParams(kept.join('&'))) {
    const isKnown = [...APPLIED, ...HARMLESS].some((each) => each.test(`${name}=${value}`))
    if (!isKnown && CONCERNS_SECURITY.test(name)) throw unknownError(isHidden ? undefined : name)
  }
  // `pg` takes the text 'false' for a request for TLS. Of several values, it uses the last.
  const translated = kept.map((pair) => (pair === 'ssl=false' ? 'ssl=0' : pair))
  if (kept.length < pairs.length) translated.push('sslmode=verify-full')
  return `${base}?${translated.join('&')}`
}

function unknownError(name: string | undefined): HoldfastError {
  const parameter = name === undefined ? 'a parameter' : `its parameter \`${name.slice(0, 40)}\``
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the database URL asks for a protection with ${parameter}, which \`pg\` cannot apply as it is written`,
    fix:
      'For TLS, write `sslmode=verify-full`, in lower case. The other parameters are `sslrootcert`, `sslcert`, ' +
      '`sslkey`, `sslnegotiation` and `channel_binding=require`.',
  })
}
