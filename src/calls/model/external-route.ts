/**
 * The options that describe how an external service expects its requests, and their validation.
 */
import { describeUnknownOption } from '../../core/model/options.ts'

const FIELD_STYLES = [
  'repeat',
  'comma',
  'space',
  'pipe',
  'brackets',
  'json',
  'repeat-json',
] as const

/**
 * How a field is written in a query string or a form, before percent-encoding.
 *
 * - `'repeat'`: `id=1&id=2`
 * - `'comma'`, `'space'`, `'pipe'`: `id=1,2`, `id=1 2`, `id=1|2`
 * - `'brackets'`: `items[0][id]=1`, to any depth
 * - `'json'`: `filter={"id":1}`
 * - `'repeat-json'`: `item={"id":1}&item={"id":2}`
 */
export type FieldStyle = 'repeat' | 'comma' | 'space' | 'pipe' | 'brackets' | 'json' | 'repeat-json'

/**
 * The conventions of an external API. Pass them to `contract` as `options.http` for all of its
 * operations. An operation's own `http` overrides them.
 */
export interface ExternalConventions<Field extends string = string> {
  /**
   * The prefix of the route, such as `'/v2'`. If the service's address has a path, that path
   * replaces it.
   *
   * @defaultValue none
   */
  readonly basePath?: string
  /** The style of all query and form fields, or of individual ones. @defaultValue 'repeat' */
  readonly style?: FieldStyle | { readonly [K in Field]?: FieldStyle }
  /**
   * The header that carries the idempotency key, without quotes, such as `'PayPal-Request-Id'`.
   *
   * @defaultValue `Idempotency-Key`, with the key in quotes as in the IETF draft
   */
  readonly idempotencyHeader?: string
}

/** The route options that only an external service supports. See `docs/services/external-services.md`. */
export interface ExternalRouteOptions<
  Field extends string = string,
> extends ExternalConventions<Field> {
  /**
   * The fields that go in the query string. The remaining ones go in the body.
   *
   * @defaultValue all fields for GET, and for DELETE without `body` or `form`; otherwise none
   */
  readonly query?: readonly Field[]
  /**
   * The field whose value is the whole body, such as an array. The remaining fields go in the query
   * string.
   *
   * @defaultValue none
   */
  readonly body?: Field
  /**
   * The media type of a JSON body, such as `'application/merge-patch+json'`.
   *
   * @defaultValue 'application/json'
   */
  readonly contentType?: string
}

/** The names of all `ExternalConventions`. */
const CONVENTIONS = ['basePath', 'style', 'idempotencyHeader'] as const

/** The names of all `ExternalRouteOptions`. */
export const EXTERNAL_ROUTE_OPTIONS: readonly (keyof ExternalRouteOptions)[] = [
  ...CONVENTIONS,
  'query',
  'body',
  'contentType',
]

/** Matches a parameter of an external route, or `\:`, which is a literal colon. */
export const ROUTE_PARAMETER: RegExp = /\\:|:(\w+)/g

const JSON_TYPE = /^application\/([\w.-]+\+)?json(;[\x20-\x7e]*)?$/

/** Headers that Holdfast or the HTTP client writes. */
const RESERVED_HEADER =
  /^(holdfast-.*|traceparent|tracestate|baggage|cookie|(proxy-)?authorization|content-(type|length|encoding)|accept-encoding|connection|keep-alive|transfer-encoding|upgrade|expect|host)$/i

/** Returns true if a contract may send its own value in this header. */
function isSendableHeader(name: unknown): boolean {
  return (
    typeof name === 'string' && /^[\w!#$%&'*+.^`|~-]+$/.test(name) && !RESERVED_HEADER.test(name)
  )
}

/** Returns true for an empty string, or a URL path without a final slash or dot segments. */
function isBasePath(path: string): boolean {
  return /^(\/(?!\.\.?(\/|$))[\w.~%:@=+,-]+)*$/.test(path)
}

interface ExternalRoute extends ExternalRouteOptions {
  readonly route: string
  readonly form?: boolean
  readonly headers?: Readonly<Record<string, string | undefined>>
}

/** Describes the first unknown option of `conventions`, if there is one. */
export function findConventionsProblem(conventions: ExternalConventions): string | undefined {
  return describeUnknownOption(conventions, CONVENTIONS)
}

/** Lists what is wrong with the route of an external service's operation. */
export function findExternalRouteProblems(http: ExternalRoute): string[] {
  const { route, basePath = '', style = {}, form = false, body, idempotencyHeader } = http
  const headers = Object.entries(http.headers ?? {})
  const keyHeader = idempotencyHeader ?? 'idempotency-key'
  const headerNames = [keyHeader, ...headers.map(([, name]) => name)]
  const inPath = [...route.matchAll(ROUTE_PARAMETER)].flatMap(([, name]) => name ?? [])
  const placed = [...new Set(inPath), ...headers.map(([field]) => field), ...(http.query ?? [])]
  if (body !== undefined) placed.push(body)
  const styles: readonly unknown[] = typeof style === 'string' ? [style] : Object.values(style)
  const problems = [
    ...headerNames
      .filter((name) => !isSendableHeader(name))
      .map((name) => `'${name}' is not a header that a contract can set`),
    ...duplicates(headerNames.map((name) => String(name).toLowerCase())).map(
      (name) => `the header '${name}' would have two values`,
    ),
    ...duplicates(placed).map(
      (field) => `the field '${field}' can be in only one of path, header, query and body`,
    ),
    ...styles
      .filter((each) => !FIELD_STYLES.some((known) => known === each))
      .map((each) => `http.style is '${String(each)}'. Valid values: ${FIELD_STYLES.join(', ')}`),
  ]
  if (!isBasePath(basePath))
    problems.push(
      `http.basePath must look like '/api/v1', without a final slash, not '${basePath}'`,
    )
  if (http.contentType !== undefined && (form || !JSON_TYPE.test(http.contentType)))
    problems.push('http.contentType must be a JSON media type, and cannot be used with http.form')
  if (route.startsWith('GET ') && (form || body !== undefined || http.query !== undefined))
    problems.push('a GET request has no body, so remove http.form, http.body and http.query')
  return problems
}

function duplicates(names: readonly string[]): readonly string[] {
  return names.filter((name, index) => names.indexOf(name) !== index)
}
