/**
 * Generates the contract of an external service from its OpenAPI 3.1 document, as one TypeScript
 * module.
 *
 * OpenAPI can express more than a contract can. Every operation that is skipped and every
 * constraint that is not validated is reported with a reason.
 *
 * Invariants:
 *   O1. Each operation in the document is either in the module or listed in `warnings` with a
 *       reason.
 *   O2. A command is treated as idempotent only if its method is PUT or DELETE (RFC 9110, 9.2.2),
 *       or if it accepts an `Idempotency-Key` header.
 *   O3. The same document always produces the same module.
 */
import { isObject, type JsonObject, asArray } from '../map/index.ts'
import {
  renderField,
  appliesToSide,
  isAnnotation,
  renderObject,
  quote,
  requiredIn,
  resolveRef,
  jsonSchemaToZod,
} from './json-schema-to-zod.ts'

/** The source code of the generated module, and warnings about what it omits. */
export interface ImportedContract {
  readonly text: string
  readonly warnings: readonly string[]
}

/** Further operations are skipped, to keep the contract small enough to review. */
const OPERATIONS_MAX = 500

/** `contract()` throws for longer names. */
const NAME_LENGTH_MAX = 63

/**
 * Generates a contract called `name` from an OpenAPI document. Returns an error message if the
 * document cannot be imported.
 *
 * @example
 * const result = importOpenApi(JSON.parse(json), 'shipping')
 */
export function importOpenApi(document: unknown, name: string): ImportedContract | string {
  if (!isObject(document)) return 'the document is not a JSON object'
  const { openapi, paths } = document
  if (typeof openapi !== 'string' || !openapi.startsWith('3.1'))
    return `the document has version ${JSON.stringify(openapi ?? document['swagger'])}, but only OpenAPI 3.1 is supported`
  if (!isObject(paths)) return 'the document has no paths'
  const warnings = Object.entries(paths)
    .filter(([, item]) => resolveRef(document, item) === undefined)
    .map(([path]) => `${path}: skipped: its $ref cannot be resolved`)
  const usedNames = new Set<string>()
  const operations = Object.entries(paths).flatMap(([path, item]) =>
    operationsAt(document, path, item),
  )
  const generated = operations.slice(0, OPERATIONS_MAX).flatMap((each) => {
    const converted = convertOperation(document, each, usedNames)
    warnings.push(
      ...converted.warnings.map((reason) => `${each.method.toUpperCase()} ${each.path}: ${reason}`),
    )
    return converted.text === undefined ? [] : [converted.text]
  })
  for (const { method, path } of operations.slice(OPERATIONS_MAX))
    warnings.push(
      `${method.toUpperCase()} ${path}: skipped: the limit is ${OPERATIONS_MAX} operations`,
    )
  const title = isObject(document['info']) ? document['info']['title'] : undefined
  return { text: renderModule(name, typeof title === 'string' ? title : name, generated), warnings }
}

interface PathOperation {
  readonly path: string
  readonly method: string
  readonly operation: JsonObject
  /** The path item's parameters, which apply to all of its methods. */
  readonly shared: readonly unknown[]
}

const METHODS = ['get', 'post', 'put', 'delete', 'patch', 'head', 'options', 'trace'] as const

function operationsAt(document: JsonObject, path: string, item: unknown): readonly PathOperation[] {
  const target = resolveRef(document, item)
  // A path item can define its own operations in addition to a `$ref`.
  const all = { ...(isObject(target) ? target : {}), ...(isObject(item) ? item : {}) }
  const shared = asArray(all['parameters'])
  return METHODS.flatMap((method) => {
    const operation = all[method]
    return isObject(operation) ? [{ path, method, operation, shared }] : []
  })
}

interface ConvertedOperation {
  readonly text: string | undefined
  readonly warnings: readonly string[]
}

function convertOperation(
  document: JsonObject,
  source: PathOperation,
  usedNames: Set<string>,
): ConvertedOperation {
  const { method, path, operation } = source
  if (!['get', 'post', 'put', 'delete'].includes(method))
    return { text: undefined, warnings: ['skipped: contracts do not support this method'] }
  const request = convertInput(document, source)
  if (typeof request === 'string') return { text: undefined, warnings: [`skipped: ${request}`] }
  const response = convertOutput(document, operation)
  if (typeof response === 'string') return { text: undefined, warnings: [`skipped: ${response}`] }
  const name = allocateName(source, usedNames)
  const kind = method === 'get' ? 'query' : 'command'
  const isRepeatable = method === 'put' || method === 'delete' || request.hasKey
  const route = `${method.toUpperCase()} ${routePathOf(path)}`
  const output = response.text ?? (kind === 'query' ? 'z.unknown()' : undefined)
  const lines = [
    `  ${name}: ${kind}({`,
    `    input: ${request.text},`,
    ...(output === undefined ? [] : [`    output: ${output},`]),
    ...(kind === 'command' && isRepeatable ? [`    idempotencyKey: 'from-caller',`] : []),
    `    http: { route: ${quote(route)} },`,
    '  }),',
  ]
  const text = [...renderDocComment(operation), ...lines].join('\n')
  return { text, warnings: [...request.warnings, ...response.unsupported.map(notValidated)] }
}

interface ConvertedInput {
  readonly text: string
  readonly hasKey: boolean
  readonly warnings: readonly string[]
}

/**
 * Builds the input schema from the path, query and body. Returns a reason if the request is not
 * supported.
 */
function convertInput(document: JsonObject, source: PathOperation): ConvertedInput | string {
  const { method, path, operation } = source
  const fields = new Map<string, string>()
  const warnings: string[] = []
  const addField = (name: string, shape: unknown, isRequired: boolean): void => {
    const { text, unsupported: more } = jsonSchemaToZod(document, shape, name, 'input')
    // A field that is in the path is not repeated in the query or body.
    if (!fields.has(name)) fields.set(name, renderField(name, text, isRequired))
    warnings.push(...more.map(notValidated))
  }
  const pathFields = fieldsInPath(path)
  if (typeof pathFields === 'string') return pathFields
  let hasKey = false
  for (const { name, in: location, schema, required, $ref: unresolvedRef } of parametersOf(
    document,
    source,
  )) {
    if (typeof unresolvedRef === 'string') {
      warnings.push(`parameter '${unresolvedRef}' cannot be resolved and is never sent`)
      continue
    }
    const header = location === 'header' ? String(name).toLowerCase() : ''
    hasKey ||= header === 'idempotency-key'
    if (header === 'idempotency-key' || header.startsWith('holdfast-')) continue
    const isInPath = location === 'path' && pathFields.delete(String(name))
    const isInQuery = location === 'query' && (method === 'get' || method === 'delete')
    if ((isInPath || isInQuery) && isScalar(document, schema))
      addField(String(name), schema, isInPath || required === true)
    else if (required === true)
      return `required ${String(location)} parameter '${String(name)}' is not supported`
    else warnings.push(`optional ${String(location)} parameter '${String(name)}' is never sent`)
  }
  if (pathFields.size > 0) return `path parameter '${[...pathFields].join("', '")}' is not defined`
  const body = readBody(document, operation)
  if (typeof body === 'string') return body
  if (body !== undefined && (method === 'get' || method === 'delete'))
    return `a ${method.toUpperCase()} request with a body is not supported`
  for (const [name, shape] of Object.entries(body?.properties ?? {}))
    if (appliesToSide(document, shape, 'input'))
      addField(name, shape, body?.required.includes(name) === true)
  warnings.push(...(body?.unsupported ?? []).map(notValidated))
  return { text: renderObject([...fields.values()]), hasKey, warnings }
}

/** Returns the parameter names in a path, or the reason why the path cannot be a route. */
function fieldsInPath(path: string): Set<string> | string {
  const fields = new Set([...path.matchAll(/\{(\w+)\}/g)].map(([, each = '']) => each))
  const route = routePathOf(path)
  if (/[{}]/.test(route)) return `path '${path}' has an unsupported parameter name`
  // Routes mark parameters with a colon, so `/jobs/{id}:cancel` would gain a second parameter,
  // 'cancel'.
  const inRoute = [...route.matchAll(/:(\w+)/g)].map(([, each]) => each)
  if (String(inRoute) === String([...fields])) return fields
  return `path '${path}' would have different parameters as a route`
}

function routePathOf(path: string): string {
  return path.replaceAll(/\{(\w+)\}/g, ':$1')
}

/**
 * Returns the parameters without duplicates. An operation's definition overrides that of its path
 * item.
 */
function parametersOf(
  document: JsonObject,
  { shared, operation }: PathOperation,
): Iterable<JsonObject> {
  const all = [...shared, ...asArray(operation['parameters'])]
    .map((each) => resolveRef(document, each) ?? each)
    .filter(isObject)
  const known = all.map((each) => [String([each['in'], each['name'], each['$ref']]), each] as const)
  return new Map(known).values()
}

function notValidated(what: string): string {
  return `not validated: ${what}`
}

/** Returns true if the schema's values can be sent as a single path or query parameter. */
function isScalar(document: JsonObject, schema: unknown): boolean {
  const shape = resolveRef(document, schema)
  const type = isObject(shape) ? shape['type'] : undefined
  return type === 'string' || type === 'integer' || type === 'number' || type === 'boolean'
}

interface Body {
  readonly properties: JsonObject
  readonly required: readonly string[]
  readonly unsupported: readonly string[]
}

function readBody(document: JsonObject, operation: JsonObject): Body | string | undefined {
  if (operation['requestBody'] === undefined) return undefined
  const [schema] = schemasIn(contentOf(document, operation['requestBody']), REQUEST_MEDIA_TYPE)
  const shape = resolveRef(document, schema)
  if (!isObject(shape)) return 'the request body has no JSON schema'
  if ('allOf' in shape) return 'the request body uses `allOf`, which is not supported'
  const { type, properties, required: _required, additionalProperties: others, ...more } = shape
  if (type !== 'object' || !isObject(properties))
    return 'the request body is not an object with properties'
  const unsupported = Object.keys(more).filter((key) => !isAnnotation(key))
  if (isObject(others) || others === true) unsupported.push('additionalProperties')
  return {
    properties,
    required: requiredIn(shape),
    unsupported: unsupported.map((key) => `body: ${key}`),
  }
}

/** Builds the output schema from the 2xx responses. `text` is absent if they have no body. */
function convertOutput(
  document: JsonObject,
  operation: JsonObject,
): { readonly text?: string; readonly unsupported: readonly string[] } | string {
  const responses = isObject(operation['responses']) ? operation['responses'] : {}
  const successStatuses = Object.keys(responses).filter((status) => /^2(\d\d|XX)$/.test(status))
  if (successStatuses.length === 0) return 'no success response is defined'
  const contents = successStatuses.map((status) => contentOf(document, responses[status]))
  const withBody = contents.filter((each) => Object.keys(each).length > 0)
  if (withBody.some((each) => schemasIn(each, RESPONSE_MEDIA_TYPE).length === 0))
    return 'the response is not JSON'
  if (withBody.length === 0) return { unsupported: [] }
  const generated = withBody
    .flatMap((each) => schemasIn(each, RESPONSE_MEDIA_TYPE))
    .map((each) => jsonSchemaToZod(document, each, 'response'))
  const texts = [...new Set(generated.map(({ text }) => text))]
  if (withBody.length < contents.length) texts.push('z.undefined()')
  const [only = ''] = texts
  return {
    text: texts.length === 1 ? only : `z.union([${texts.join(', ')}])`,
    unsupported: [...new Set(generated.flatMap(({ unsupported }) => unsupported))],
  }
}

/** The media type that Holdfast clients send. */
const REQUEST_MEDIA_TYPE = /^application\/json *(?:;|$)/i
/**
 * The media types that Holdfast clients parse (see `isJson` in the RPC protocol), and the ranges
 * that include them.
 */
const RESPONSE_MEDIA_TYPE = /^(?:application\/(?:(?:[a-z0-9.*-]+\+)?json|\*)|\*\/\*) *(?:;|$)/i

/**
 * Returns the content of a request body or response by media type. An unresolved reference matches
 * any type.
 */
function contentOf(document: JsonObject, found: unknown): JsonObject {
  const target = resolveRef(document, found)
  if (target === undefined) return { '*/*': { schema: found } }
  return isObject(target) && isObject(target['content']) ? target['content'] : {}
}

/**
 * Returns the schemas of the matching media types. A media type without a schema yields `true`,
 * which accepts anything.
 */
function schemasIn(content: JsonObject, mediaType: RegExp): readonly unknown[] {
  return Object.entries(content)
    .filter(([type]) => mediaType.test(type))
    .map(([, media]) => (isObject(media) ? (media['schema'] ?? true) : true))
}

/** Derives a unique operation name from the `operationId`, or from the method and path. */
function allocateName({ method, path, operation }: PathOperation, usedNames: Set<string>): string {
  const operationId =
    typeof operation['operationId'] === 'string' ? operation['operationId'] : undefined
  const words = (operationId ?? `${method} ${path}`)
    .split(/[^A-Za-z0-9]+/)
    .filter((word) => word !== '')
  const joined = words
    .map((word, index) => (index === 0 ? uncapitalize(word) : capitalize(word)))
    .join('')
  const name = /^[a-z]/.test(joined) ? joined : `${method}${capitalize(joined)}`
  for (let count = 1; ; count += 1) {
    const suffix = count === 1 ? '' : String(count)
    const candidate = name.slice(0, NAME_LENGTH_MAX - suffix.length) + suffix
    if (usedNames.has(candidate)) continue
    usedNames.add(candidate)
    return candidate
  }
}

function uncapitalize(word: string): string {
  return word.charAt(0).toLowerCase() + word.slice(1)
}

function capitalize(word: string): string {
  return word.charAt(0).toUpperCase() + word.slice(1)
}

function renderDocComment({ summary, description }: JsonObject): readonly string[] {
  const comment = typeof summary === 'string' ? summary : description
  if (typeof comment !== 'string' || comment.trim() === '') return []
  // The text is untrusted, so it must not be able to end the comment or the line.
  const line = comment
    .replaceAll(/[^\P{C}]/gu, ' ')
    .replaceAll('*/', '* /')
    .trim()
    .slice(0, 90)
  return [`  /** ${line} */`]
}

function renderModule(name: string, title: string, operations: readonly string[]): string {
  const body = operations.join('\n')
  const builders = ['command', 'query'].filter((builder) => body.includes(`: ${builder}({`))
  const [comment = `  /** ${name} */`] = renderDocComment({ summary: title })
  return [
    '/**',
    ` * Contract for ${comment.slice(6, -3)}. Generated by \`holdfast import openapi\`. Do not edit.`,
    ' */',
    `import { ${[...builders, 'contract'].toSorted().join(', ')} } from 'holdfast'`,
    `import { z } from 'zod'`,
    '',
    `export const ${name} = contract('${name}', {`,
    ...(body === '' ? [] : [body]),
    '})',
    '',
  ].join('\n')
}
