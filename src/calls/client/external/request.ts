/**
 * Encodes the input of a call to an external service as a method, a path, headers and a body.
 *
 * An external service does not run our schema, so it is sent the schema's parsed output: defaults
 * and transforms are applied, and undeclared fields are removed.
 *
 * Invariants:
 *   fields-are-sent-once: Each field of the input is sent in one place: the path, a header, the query string or the
 *     body.
 *   parameters-never-change-the-route: A path parameter never changes which route is requested.
 *   ambiguous-values-are-rejected: A value that has no unambiguous encoding is rejected before anything is sent, with
 *     an error that names the field.
 */
import { ROUTE_PARAMETER } from '../../model/external-route.ts'
import { isPlainObject } from '../../../core/model/serialization/shape.ts'
import { publicIssues } from '../../../core/model/serialization/validate.ts'
import { type EncodedRequest, type EdgeRuntime, createFailure, type Interceptor } from '../types.ts'
import { toDelimitedText, toJson, toPairs, toText, UnencodableValue } from './encode-values.ts'
import { type Layout, layoutOf } from './layout.ts'

type Fields = readonly (readonly [string, unknown])[]

/** Servers and proxies resolve these path segments to a different resource. */
const RELATIVE_SEGMENTS = new Set(['', '.', '..'])

/** The stage that encodes the request once, so that every attempt sends the same bytes. */
export function externalRequestStage(runtime: EdgeRuntime): Interceptor | undefined {
  const { target, operation } = runtime.reference
  if (!runtime.caller.isExternal(target)) return undefined
  const layout = layoutOf(target, operation)
  return {
    onRequest: (call) => {
      try {
        call.encoded = encodeRequest(layout, call.input)
        return undefined
      } catch (error) {
        if (!(error instanceof UnencodableValue)) throw error
        return createFailure(runtime, call, 'HF_INPUT_INVALID', {
          detail: `${error.path.join('.') || 'input'}: ${error.message}`,
          data: publicIssues([error]),
          fix: 'Pass a different value, set http.style, or convert the value with a transform in the input schema.',
        })
      }
    },
  }
}

function encodeRequest(layout: Layout, input: unknown): EncodedRequest {
  const { method, bodyField } = layout
  const fields = new Map(isPlainObject(input) ? Object.entries(input) : [])
  const remaining = new Map(fields)
  const route = layout.pattern.replaceAll(ROUTE_PARAMETER, (_, name: string | undefined) => {
    if (name === undefined) return ':'
    remaining.delete(name)
    return encodePathParameter(name, fields.get(name))
  })
  const headers: Record<string, string> = {}
  for (const [field, name] of layout.headers) {
    remaining.delete(field)
    if (fields.get(field) !== undefined) headers[name] = encodeHeader(field, fields.get(field))
  }
  const { query = [], body = [] } = Object.groupBy(remaining, ([name]) =>
    layout.isInQuery(name) ? 'query' : 'body',
  )
  const search = encodeQuery(layout, query)
  const path = search === '' ? route : `${route}${route.includes('?') ? '&' : '?'}${search}`
  if (!layout.hasBody) {
    if (input === undefined || isPlainObject(input))
      return { method, path, headers, body: undefined }
    const message = `a ${method} request has no body, so its input must be an object of parameters`
    throw new UnencodableValue([], message)
  }
  const whole = bodyField === undefined ? Object.fromEntries(body) : fields.get(bodyField)
  const value = isPlainObject(input) ? whole : input
  if (value === undefined) return { method, path, headers, body: undefined }
  const at = bodyField === undefined ? [] : [bodyField]
  if (layout.contentType !== undefined) headers['content-type'] = layout.contentType
  if (!layout.isForm) return { method, path, headers, body: JSON.stringify(toJson(value, at)) }
  if (!isPlainObject(value)) throw new UnencodableValue(at, 'a form must be an object of fields')
  return { method, path, headers, body: encodeForm(layout, Object.entries(value)) }
}

function encodePathParameter(name: string, value: unknown): string {
  const segment = encodeURIComponent(toText(value, [name], 'a path parameter'))
  if (!RELATIVE_SEGMENTS.has(segment)) return segment
  const message = `a path parameter cannot be empty, '.' or '..', which would request another resource`
  throw new UnencodableValue([name], message)
}

function encodeHeader(field: string, value: unknown): string {
  const text = toDelimitedText(value, [field], 'a header', ',')
  if (/^[\x20-\x7e]*$/.test(text)) return text
  throw new UnencodableValue([field], 'a header can contain only printable ASCII characters')
}

function encodeQuery(layout: Layout, fields: Fields): string {
  return fields
    .flatMap(([name, value]) => toPairs(name, value, layout.styleOf(name), 'a query parameter'))
    .map((pair) => pair.map(encodeURIComponent).join('='))
    .join('&')
}

function encodeForm(layout: Layout, fields: Fields): string {
  return fields
    .flatMap(([name, value]) => toPairs(name, value, layout.styleOf(name), 'a form field'))
    .map((pair) => pair.map(escapeFormText).join('='))
    .join('&')
}

/**
 * Escapes everything except brackets and the unreserved characters of RFC 3986, as Stripe's SDK
 * does. Brackets are escaped only in a URL, where some servers reject them.
 */
function escapeFormText(text: string): string {
  return encodeURIComponent(text)
    .replaceAll(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`)
    .replaceAll(/%5[BD]/g, decodeURIComponent)
}
