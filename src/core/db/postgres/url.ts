/**
 * Reads and edits database URLs in every form that `pg` accepts.
 *
 * Invariants:
 *   url-errors-omit-the-password: No error or description contains a part of the password, even if it was not
 *     percent-encoded.
 */
import { type ConnectionOptions, parse } from 'pg-connection-string'
import { HoldfastError } from '../../base/errors/error.ts'
import { isError } from '../../base/errors/is-error.ts'
import { translateSecurityParameters } from './url-security.ts'

/** Splits a URL into the scheme with the authority, the path, and the rest. */
const PARTS = /^([^/?#]*(?:\/\/[^/?#]*)?)([^?#]*)(.*)$/s

/**
 * `pg` reads other text, such as a quoted URL or `host=… password=…`, as the name of a database. It
 * does the same with a parameter that does not follow a `?`.
 */
const FORM = /^(?:\/|socket:|[a-z][\w+.-]*:(?:\/\/|[^?@]*(?:\?|$)))/i
const MISPLACED_PASSWORD = /^[^?]*\bpassword\s*=/i
const USER_INFO = /\/\/[^/?]*@/

const FORM_FIX =
  'Use the form postgres://user:password@host:5432/name, and percent-encode special characters.'

/**
 * Parses a URL and reads the certificate files that it names.
 *
 * @throws HF_CONFIG_INVALID (effect none)
 */
export function parseUrl(url: string): ConnectionOptions {
  if (!FORM.test(url) || MISPLACED_PASSWORD.test(url.replace(USER_INFO, '')))
    throw invalidUrlError(FORM_FIX)
  const translated = translateSecurityParameters(url, isAmbiguous(url))
  try {
    return parse(translated)
  } catch (error) {
    // The cause is omitted because it may repeat the URL.
    const [path, code] = ['path', 'code'].map((key): unknown => Reflect.get(Object(error), key))
    if (typeof path === 'string' && !isAmbiguous(url)) {
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: `the database URL names the file ${path}, which cannot be read (${String(code)})`,
        fix: 'Check the sslrootcert, sslcert and sslkey parameters, and that the files are mounted.',
      })
    }
    const needsRoot = isError(error) && error.message.includes('sslmode=verify-ca')
    throw invalidUrlError(needsRoot ? 'With sslmode=verify-ca, also set sslrootcert.' : FORM_FIX)
  }
}

function invalidUrlError(fix: string): HoldfastError {
  const detail = 'the database URL is invalid (its value is not shown)'
  return new HoldfastError('HF_CONFIG_INVALID', { detail, fix })
}

/**
 * Returns true if a part of the password may have been read as the host, the port or the database.
 * That happens when it contains `/`, `?` or `#`, which leaves an `@` after the apparent host.
 */
export function isAmbiguous(url: string): boolean {
  const [, authority = '', path = '', rest = ''] = PARTS.exec(url) ?? []
  const others = rest.replaceAll(/[?&](?:user|password)=[^&#]*/g, '')
  return /\/\/.*:/s.test(authority) && `${path}${others}`.includes('@')
}

/** Describes the server as `host:port/name`, without the user name or password. */
export function describeServer(url: string, isHidden: boolean): string {
  const { host, port, database } = parseUrl(url)
  if (isHidden)
    return "PostgreSQL (the address is not shown, because the URL has an '@' after the host: percent-encode special characters in the password)"
  const { PGHOST, PGPORT } = process.env
  return `PostgreSQL at ${host || PGHOST || 'localhost'}:${port || PGPORT || 5432}/${database ?? ''}`
}

/** Returns `host:port/database`, or `undefined` if that might contain a part of the password. */
export function addressOf(url: string): string | undefined {
  if (isAmbiguous(url)) return undefined
  const { host, port, database } = parseUrl(url)
  return `${host || 'localhost'}:${port || 5432}/${database ?? ''}`
}

/** Describes a database whose name was derived from `url`. */
export function describeDatabase(url: string, name: string): string {
  return isAmbiguous(url) ? 'its database' : `the database '${name}'`
}

/** Returns the URL of another database on the same server. */
export function withDatabase(url: string, name: string): string {
  if (url.startsWith('/')) return `${url.split(' ')[0]} ${name}`

  if (url.startsWith('socket:')) {
    const [base, query] = url.split(/\?(.*)/s)
    const parameters = new URLSearchParams(query)
    parameters.set('db', name)
    return `${base}?${parameters.toString()}`
  }
  const [, authority = '', , rest = ''] = PARTS.exec(url) ?? []
  return `${authority}/${encodeURI(name)}${rest}`
}
