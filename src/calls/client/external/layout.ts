/**
 * Decides where each field of an external operation's input goes. The encoder and the decoder both
 * use it, so that they agree.
 */
import type { Command, Query } from '../../model/contract.ts'
import type { FieldStyle } from '../../model/external-route.ts'

/** A command or query of an external service. */
export type ExternalOperation = (Command | Query) & { readonly name: string }

/** The request of one operation, with the defaults applied. */
export interface Layout {
  readonly method: string
  /** The path with its parameters, without the base path. */
  readonly pattern: string
  /** The lowercase header name of each field that is sent as a header. */
  readonly headers: ReadonlyMap<string, string>
  readonly hasBody: boolean
  readonly isForm: boolean
  /** The media type of the body, unless it is `application/json`. */
  readonly contentType: string | undefined
  /** The field whose value is the whole body. */
  readonly bodyField: string | undefined
  /** For a field that is in neither the path nor a header, returns true if it is in the query. */
  isInQuery(field: string): boolean
  styleOf(field: string): FieldStyle
}

/** The character between the items of an array, for the styles that have one. */
export const DELIMITERS: Readonly<Partial<Record<FieldStyle, string>>> = {
  comma: ',',
  space: ' ',
  pipe: '|',
}

/** The media type of a form. */
export const FORM_TYPE = 'application/x-www-form-urlencoded'

/** Returns the layout of an operation. Without a route, it is that of a Holdfast service. */
export function layoutOf(contract: string, { name, http }: ExternalOperation): Layout {
  const { headers = {}, form = false, query, body, style = {} } = http ?? {}
  const [method = 'POST', pattern = '/'] = (http?.route ?? `POST /${contract}/${name}`).split(
    ' ',
    2,
  )
  const declaresBody = form || query !== undefined || body !== undefined
  const hasBody = method === 'DELETE' ? declaresBody : method !== 'GET'
  const styles = new Map(typeof style === 'string' ? [] : Object.entries(style))
  return {
    method,
    pattern,
    headers: new Map(Object.entries(headers).map(([field, as = '']) => [field, as.toLowerCase()])),
    hasBody,
    isForm: form,
    contentType: form ? FORM_TYPE : http?.contentType,
    bodyField: body,
    isInQuery: (field) =>
      !hasBody || (body === undefined ? query?.includes(field) === true : field !== body),
    styleOf: (field) => (typeof style === 'string' ? style : (styles.get(field) ?? 'repeat')),
  }
}
