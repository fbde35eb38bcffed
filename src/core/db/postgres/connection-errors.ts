/**
 * Says why a connection could not be opened, and how to fix that.
 */
import { databaseError, isKnownError } from '../sqlstate.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import { isError } from '../../base/errors/is-error.ts'

const LACKS_TLS = /does not support SSL/
const REQUIRES_TLS = /no encryption|SSL off|SSL.* required|is insecure/i

/** Poolers and the driver have no code for most causes, so each pattern is matched with the code and the message. */
const FIXES: readonly (readonly [cause: RegExp, fix: string])[] = [
  [
    REQUIRES_TLS,
    'The server may require TLS: add `sslmode=verify-full` to the URL. Otherwise it does not allow this host, user or database.',
  ],
  [
    /^28000/,
    'Check the user, and that the server allows it from this host (pg_hba.conf or the list of allowed addresses).',
  ],
  [
    /^28P01|password/,
    'Check the user and the password, and percent-encode special characters in the URL.',
  ],
  [
    LACKS_TLS,
    'The server has no TLS. Enable it there, or remove `sslmode` and `channel_binding` from the URL.',
  ],
  [
    /certificate/i,
    "Add `sslmode=verify-full&sslrootcert=FILE` to the URL, with the provider's CA certificate. If it publishes none, use `sslmode=no-verify`.",
  ],
  [
    /tenant or user not found|endpoint ID|no tenant identifier/i,
    "The provider's proxy cannot tell which database is meant. Copy the user and the host from its dashboard again.",
  ],
  [/^3D000/, 'Correct the name of the database in the URL, or create it.'],
  [/^42501/, 'Grant the role `connect` on the database.'],
  [
    /^53300|max\w*[ _]client|too many/i,
    'Lower HOLDFAST_DB_POOL_SIZE, or raise the limit. `holdfast doctor` counts the connections.',
  ],
  [
    /^ENETUNREACH/,
    "The host may have only an IPv6 address, and this machine none. Use the provider's pooler or its IPv4 address.",
  ],
  [/^ENOTFOUND/, 'Correct the host name. A private name resolves only inside its network.'],
  [
    /timeout expired|^ETIMEDOUT/,
    'Check the address, and that a firewall or a list of allowed addresses admits this machine.',
  ],
]

/** Returns the error for a failed connection. With `isHidden`, it omits what could repeat a part of the URL. */
export function toUnreachableError(
  error: unknown,
  server: string,
  isHidden: boolean,
): HoldfastError {
  const { code, detail, data, fix } = databaseError(error)
  const text = `${codeOf(error) ?? ''} ${isError(error) ? error.message : ''}`
  const message = isError(error) && !isHidden ? `: ${error.message}` : ''
  // A pooler has one code for every refusal, 28000 has many causes, and a failure before the
  // server responds may have no code at all. Only their messages say what happened.
  const isExplained =
    code === 'HF_DB_UNREACHABLE' && isKnownError(error) && codeOf(error) !== '28000'
  const known =
    error instanceof HoldfastError ? fix : FIXES.find(([cause]) => cause.test(text))?.[1]
  return new HoldfastError('HF_DB_UNREACHABLE', {
    detail: `${server}: ${isExplained ? detail : `could not open a connection${message}`}`,
    ...(known !== undefined && { fix: known }),
    data,
    cause: isHidden ? undefined : error,
  })
}

/** True if a server may accept the same connection with TLS. Its message can be in any language. */
export function mayRequireTls(error: unknown): boolean {
  return codeOf(error) === '28000' || REQUIRES_TLS.test(String(error))
}

/** True if the server has declined a request for TLS. */
export function lacksTls(error: unknown): boolean {
  return LACKS_TLS.test(String(error))
}

/** Returns the SQLSTATE or the operating system's code of a driver's error. */
export function codeOf(error: unknown): string | undefined {
  return Reflect.get(Object(error), 'code')
}
