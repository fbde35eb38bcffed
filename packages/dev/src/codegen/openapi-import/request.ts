/**
 * Converts the parameters and the body of an operation to an input schema and route options.
 *
 * Parameters and the properties of the body become fields of one object. If the body is not a plain
 * object, or a property has the name of a query parameter, the body is the field `body` instead.
 */
import type { FieldStyle } from 'holdfast/http'
import { isSendableHeader } from 'holdfast/internal'
import { asArray, isObject, type JsonObject } from '../../map/index.ts'
import {
  ANY_TYPE,
  asObject,
  contentOf,
  FORM_TYPE,
  JSON_TYPE,
  resolveRef,
  type SourceOperation,
  Unsupported,
} from './document.ts'
import {
  allowsOtherProperties,
  type Code,
  type Field,
  object,
  type ZodWriter,
} from './json-schema-to-zod.ts'
import { flatten, typesOf } from './merge-schemas.ts'
import { allocateName, braces, brackets, camelCase, propertyKey, quote } from './source-text.ts'

/** What the conversion of one operation needs. */
export interface Conversion {
  readonly document: JsonObject
  readonly writer: ZodWriter
  readonly source: SourceOperation
  /** The idempotency header, if the operation accepts one. */
  readonly keyHeader: string | undefined
  /** Reports a part of the operation that is left out. */
  readonly warn: (message: string) => void
}

/** The input schema, and the properties of `http` that describe the request. */
export interface ConvertedRequest {
  readonly input: Code
  readonly route: string
  readonly options: readonly string[]
}

/** A query or form field. Its style is unset if it is a scalar, for which most styles are the same. */
interface StyledField extends Field {
  readonly style?: FieldStyle | undefined
}

interface Body {
  readonly fields: readonly Field[]
  readonly styles: readonly Pick<StyledField, 'name' | 'style'>[]
  readonly options: readonly string[]
  /** True if `fields` is a single field that holds the whole body. */
  readonly isWhole: boolean
  /** True if the body may have fields that the document does not name. */
  readonly isOpen: boolean
}

/** OpenAPI says to ignore parameters with these names. */
const IGNORED_HEADER = /^(accept|content-type|authorization)$/i

/** Converts the request of one operation. @throws Unsupported */
export function convertRequest(conversion: Conversion): ConvertedRequest {
  const { document, source } = conversion
  const parameters = parametersOf(document, source)
  const byLocation = Map.groupBy(parameters, (each) => each['in'])
  for (const each of parameters)
    if (!['path', 'query', 'header'].includes(String(each['in']))) leaveOut(conversion, each)
  const query = (byLocation.get('query') ?? []).flatMap((each) => toQueryField(conversion, each))
  const names = new Set(query.map(({ name }) => name))
  const body = convertBody(conversion, names)
  for (const { name } of body?.fields ?? []) names.add(name)
  const { route, fields: inPath } = convertPath(conversion, byLocation.get('path') ?? [], names)
  const headers = (byLocation.get('header') ?? []).flatMap((each) =>
    toHeaderField(conversion, each, names),
  )
  const options = [...(body?.options ?? [])]
  const listsQuery =
    body?.isWhole !== true &&
    (source.method === 'DELETE' ? body !== undefined : source.method !== 'GET' && query.length > 0)
  if (listsQuery) options.push(`query: ${brackets(query.map(({ name }) => quote(name)))}`)
  if (headers.length > 0) {
    const entries = headers.map(({ name, header }) => `${propertyKey(name)}: ${quote(header)}`)
    options.push(`headers: ${braces(entries)}`)
  }
  options.push(...styleOption([...query, ...(body?.styles ?? [])]))
  const fields = [...inPath, ...query, ...headers, ...(body?.fields ?? [])]
  return { input: object(body?.isOpen ? 'z.looseObject' : 'z.object', fields), route, options }
}

/** Returns the parameters. An operation's definition overrides that of its path item. */
export function parametersOf(
  document: JsonObject,
  { item, operation }: SourceOperation,
): readonly JsonObject[] {
  const all = [...asArray(item['parameters']), ...asArray(operation['parameters'])]
    .map((each) => resolveRef(document, each) ?? each)
    .filter(isObject)
  return [...new Map(all.map((each) => [identify(each), each])).values()]
}

function identify({ in: location, name, $ref }: JsonObject): string {
  return JSON.stringify([location, location === 'header' ? String(name).toLowerCase() : name, $ref])
}

function leaveOut({ warn }: Conversion, parameter: JsonObject): [] {
  const { name, in: location, required, $ref } = parameter
  if (typeof $ref === 'string') throw new Unsupported(`the parameter '${$ref}' cannot be resolved`)
  const what = `${String(location)} parameter '${String(name)}'`
  if (required === true) throw new Unsupported(`the required ${what} is not supported`)
  warn(`the optional ${what} is not supported, and is never sent`)
  return []
}

function convertPath(
  { document, writer, source: { method, path } }: Conversion,
  parameters: readonly JsonObject[],
  names: Set<string>,
): { readonly route: string; readonly fields: readonly Field[] } {
  // A fragment is never sent. Documents use one to give a path several operations.
  const [sent = ''] = path.split('#', 1)
  if (!/^\/[\x21-\x7e]*$/.test(sent) || /\\|\}[\w{]|\/\.\.?(\/|$)/.test(sent))
    throw new Unsupported('the path cannot be written as a route')
  const fields = new Map<string, Field>()
  const pattern = sent.replaceAll(/:|\{([^{}]+)\}/g, (_, given: string | undefined) => {
    if (given === undefined) return '\\:'
    const { schema = { type: 'string' }, style = 'simple' } =
      parameters.find((each) => each['name'] === given) ?? {}
    if (style !== 'simple' || kindOf(document, schema) === 'object')
      throw new Unsupported(`the style or type of the path parameter '${given}' is not supported`)
    const word = /^[A-Za-z]\w*$/.test(given) ? given : camelCase(given) || 'parameter'
    const field = fields.get(given) ?? {
      name: allocateName(names.has(word) ? `${word}InPath` : word, names),
      code: writer.write(schema, 'input'),
      isRequired: true,
    }
    fields.set(given, field)
    return `:${field.name}`
  })
  return { route: `${method} ${pattern}`, fields: [...fields.values()] }
}

function toQueryField(conversion: Conversion, parameter: JsonObject): readonly StyledField[] {
  const { document, writer } = conversion
  const { name, required } = parameter
  const [, media] =
    Object.entries(asObject(parameter['content'])).find(([type]) => JSON_TYPE.test(type)) ?? []
  const { schema } = media === undefined ? parameter : asObject(media)
  const kind = kindOf(document, schema)
  const style = media === undefined ? styleOf(parameter, kind) : 'json'
  const isExpressible = kind === 'scalar' || kind === 'any' || style !== undefined
  if (typeof name !== 'string' || name === '__proto__' || !isExpressible)
    return leaveOut(conversion, parameter)
  return [{ name, code: writer.write(schema, 'input'), isRequired: required === true, style }]
}

function toHeaderField(
  conversion: Conversion,
  parameter: JsonObject,
  names: Set<string>,
): readonly (Field & { readonly header: string })[] {
  const { document, writer, keyHeader = 'idempotency-key' } = conversion
  const { schema, required } = parameter
  const header = String(parameter['name'])
  const isKey = header.toLowerCase() === keyHeader.toLowerCase()
  if (isKey || IGNORED_HEADER.test(header) || /^holdfast-/i.test(header)) return []
  if (!isSendableHeader(header) || kindOf(document, schema) === 'object')
    return leaveOut(conversion, parameter)
  const name = allocateName(camelCase(header) || 'header', names)
  return [{ name, header, code: writer.write(schema, 'input'), isRequired: required === true }]
}

function convertBody(conversion: Conversion, queryNames: ReadonlySet<string>): Body | undefined {
  const { document, writer, source } = conversion
  const { requestBody } = source.operation
  const content = Object.entries(contentOf(document, requestBody))
  if (content.length === 0) return undefined
  const [type, media] =
    [/^application\/json/i, JSON_TYPE, FORM_TYPE, ANY_TYPE]
      .map((pattern) => content.find(([each]) => pattern.test(each)))
      .find((found) => found !== undefined) ?? []
  if (type === undefined)
    throw new Unsupported(`the request body is ${content[0]?.[0]}, and not JSON or a form`)
  const { schema, encoding } = asObject(media)
  const flat = flatten(document, schema)
  const isForm = FORM_TYPE.test(type)
  const isPlain = typesOf(flat).includes('object') && !('anyOf' in flat || 'oneOf' in flat)
  const fields = isPlain ? writer.writeFields(flat, 'input') : []
  const isOpen = allowsOtherProperties(flat)
  const isEmpty = isPlain && fields.length === 0 && !isOpen && ('properties' in flat || isForm)
  if (isEmpty && (source.method === 'GET' || source.method === 'DELETE')) return undefined
  if (source.method === 'GET') throw new Unsupported('a GET request cannot have a body')
  const styles = isForm ? formStyles(document, flat, asObject(encoding)) : []
  const options = isForm ? ['form: true'] : contentTypeOption(type)
  if (isEmpty || (fields.length > 0 && !fields.some(({ name }) => queryNames.has(name))))
    return { fields, styles, options, isWhole: false, isOpen }
  const name = allocateName('body', new Set(queryNames))
  const isRequired = asObject(resolveRef(document, requestBody))['required'] === true
  return {
    fields: [{ name, code: writer.write(schema, 'input'), isRequired }],
    styles,
    options: [...options, `body: ${quote(name)}`],
    isWhole: true,
    isOpen: false,
  }
}

function contentTypeOption(type: string): readonly string[] {
  const [name = ''] = type.toLowerCase().split(/[ ;]/, 1)
  return name === 'application/json' || ANY_TYPE.test(name) ? [] : [`contentType: ${quote(name)}`]
}

/** Without a declared style, OpenAPI writes an object in a form as JSON. */
function formStyles(document: JsonObject, body: JsonObject, encoding: JsonObject): Body['styles'] {
  const options = [...asArray(body['anyOf']), ...asArray(body['oneOf'])]
  return [body, ...options.map((each) => flatten(document, each))]
    .flatMap(({ properties }) => Object.entries(asObject(properties)))
    .map(([name, schema]) => {
      const kind = kindOf(document, schema)
      const asJson = kind === 'objects' ? 'repeat-json' : kind === 'scalar' ? undefined : 'json'
      return { name, style: styleOf(asObject(encoding[name]), kind) ?? asJson }
    })
}

/** What a field holds. `'array'` and `'objects'` are arrays of scalars and of anything else. */
type Kind = 'scalar' | 'array' | 'objects' | 'object' | 'any'

/** Returns the most complex kind of value that a schema allows. */
function kindOf(document: JsonObject, schema: unknown, isItem = false): Kind {
  const flat = flatten(document, schema)
  const options = [...asArray(flat['anyOf']), ...asArray(flat['oneOf'])]
  const all = [flat, ...options.map((each) => flatten(document, each))]
  if (all.some((each) => typesOf(each).includes('object'))) return 'object'
  const list = all.find((each) => typesOf(each).includes('array'))
  if (list !== undefined)
    return !isItem && kindOf(document, list['items'], true) === 'scalar' ? 'array' : 'objects'
  return all.some((each) => 'type' in each || 'enum' in each || 'const' in each) ? 'scalar' : 'any'
}

/** Returns the style that a parameter or an encoding declares, if Holdfast has it for this kind. */
function styleOf({ style = 'form', explode }: JsonObject, kind: Kind): FieldStyle | undefined {
  if (kind === 'scalar') return undefined
  if (style === 'deepObject') return 'brackets'
  if (kind !== 'array') return undefined
  if (explode ?? style === 'form') return 'repeat'
  return style === 'spaceDelimited' ? 'space' : style === 'pipeDelimited' ? 'pipe' : 'comma'
}

function styleOption(fields: Body['styles']): readonly string[] {
  const styles = new Map(
    fields.flatMap(({ name, style }) => (style ? [[name, style] as const] : [])),
  )
  const values = [...styles.values()]
  if (values.every((style) => style === 'repeat')) return []
  if (values.every((style) => style === 'brackets')) return [`style: 'brackets'`]
  const entries = [...styles].filter(([, style]) => style !== 'repeat')
  return [`style: ${braces(entries.map(([name, style]) => `${propertyKey(name)}: '${style}'`))}`]
}
