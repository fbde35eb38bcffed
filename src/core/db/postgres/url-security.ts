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

/** The values with which each parameter is applied, or asks only for what `pg` does anyway. */
const ACCEPTED = new Map<string, RegExp>([
  ['ssl', /^(?:true|1|0|no-verify)$/],
  ['sslmode', /^/],
  ['sslrootcert', /^/],
  ['sslcert', /^/],
  ['sslkey', /^/],
  ['sslnegotiation', /^/],
  ['channel_binding', /^(?:require|prefer|disable)$/],
  ['sslaccept', /^(?:strict|accept_invalid_certs)$/],
  ['rejectUnauthorized', /^false$/],
  ['gssencmode', /^(?:disable|prefer)$/],
  ['sslcertmode', /^allow$/],
  ['sslcompression', /^0$/],
  ['sslsni', /^1$/],
  ['ssl_min_protocol_version', /^TLSv1(?:\.[12])?$/],
  ['requiressl', /^0$/],
])

/** With these, other drivers verify the server with the usual certificate authorities. */
const MEANS_VERIFY_FULL = /^(?:sslrootcert=system|rejectUnauthorized=true)$/

/** `pg` takes these for a request for TLS. */
const MEANS_NO_TLS = /^ssl=(?:false|disable)$/

/** Finds a parameter that a wrong separator has made a part of the database's name or of another value. */
const MISPLACED = /\W(?:ssl|sslmode|sslrootcert|channel_binding)=/i

/** Splits a URL after its user and password into the rest of the address, the query and the fragment. */
const PARTS = /^((?:[^/?#]*\/\/[^/?#]*@)?)([^?#]*)(?:\?([^#]*))?(.*)$/s

/**
 * Returns a URL in which `pg` understands each parameter about security.
 *
 * @param isHidden - True if an error must not name a parameter, because it may be a part of the password.
 * @throws HF_CONFIG_INVALID (effect none)
 */
export function translateSecurityParameters(url: string, isHidden: boolean): string {
  const [, login = '', address = '', query, fragment = ''] = PARTS.exec(url) ?? []
  const pairs = query?.split('&') ?? []
  const translated = pairs
    .filter((pair) => !MEANS_VERIFY_FULL.test(pair))
    .map((pair) => (MEANS_NO_TLS.test(pair) ? 'ssl=0' : pair))
  // Of several values, `pg` uses the last.
  if (translated.length < pairs.length) translated.push('sslmode=verify-full')
  const parameters = new URLSearchParams(translated.join('&'))
  const values = [...parameters].flatMap(([name, value]) => (name === 'password' ? [] : value))
  if ([address, fragment, ...values].some((each) => MISPLACED.test(each))) throw misplacedError()
  for (const [name, value] of parameters)
    if (CONCERNS_SECURITY.test(name) && ACCEPTED.get(name)?.test(value) !== true)
      throw unknownError(isHidden || parameters.has('password') ? undefined : name)
  return query === undefined ? url : `${login}${address}?${translated.join('&')}`
}

function misplacedError(): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: 'the database URL has a parameter about TLS in a place where it would be ignored',
    fix: 'Write `?` before the first parameter, and `&` before each further one.',
  })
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
