/**
 * Generates the contract of an external service from its OpenAPI 2.0, 3.0 or 3.1 document, as one
 * TypeScript module. See `docs/build/external-services.md`.
 *
 * Invariants:
 *   O1. Each selected operation is either in the module or listed in `warnings` with a reason.
 *   O2. A command is treated as idempotent only if its method is PUT or DELETE (RFC 9110, 9.2.2),
 *       or if it accepts an idempotency header.
 *   O3. The same document and options always produce the same module.
 *   O4. No text of the document becomes code (`source-text.ts`).
 */
import { isBasePath, isSendableHeader } from 'holdfast/internal'
import { asArray, type JsonObject } from '../../map/index.ts'
import {
  asObject,
  listOperations,
  normalize,
  resolveRef,
  type Server,
  serverOf,
  type SourceOperation,
  TooLarge,
  Unsupported,
} from './document.ts'
import { UNKNOWN, ZodWriter } from './json-schema-to-zod.ts'
import { declareHelpers, declareSchemas } from './named-schemas.ts'
import { type Conversion, convertRequest, parametersOf } from './request.ts'
import { convertErrors, convertOutput, statusOption } from './responses.ts'
import { braces, commentText, lines, plainText, quote } from './source-text.ts'

/** The generated module, and what it omits. */
export interface ImportedContract {
  readonly text: string
  /** The names of the imported operations. */
  readonly operations: readonly string[]
  /** The number of operations that were selected, including those that were skipped. */
  readonly selectedCount: number
  readonly warnings: readonly string[]
}

/** What to import. Without `operations` and `tags`, every operation is selected. */
export interface ImportOptions {
  /** Selects operations by their `operationId` or their name in the contract. */
  readonly operations?: readonly string[] | undefined
  /** Also selects the operations that have any of these tags. */
  readonly tags?: readonly string[] | undefined
  /**
   * The provider's idempotency header. If no operation declares it, every POST is taken to accept it.
   *
   * @defaultValue a well-known header, for the operations that declare it
   */
  readonly idempotencyHeader?: string | undefined
  /** Types successful responses without validating them. @defaultValue false */
  readonly trustResponses?: boolean | undefined
}

/** Three times as many as GitHub's API has. */
const OPERATIONS_MAX = 4_000

const KNOWN_KEY_HEADER = /^((x-)?idempotency-key|paypal-request-id)$/i

/** The reasons for skipped operations that an error message includes. */
const REASONS_MAX = 20

/**
 * Generates a contract called `name` from a parsed OpenAPI document. Returns an error message if the
 * document is invalid, an option matches nothing, or no operation can be imported.
 *
 * @example
 * const result = importOpenApi(JSON.parse(json), 'shipping', { tags: ['parcels'] })
 */
export function importOpenApi(
  document: unknown,
  name: string,
  options: ImportOptions = {},
): ImportedContract | string {
  try {
    return importDocument(normalize(document), name, options)
  } catch (error) {
    if (error instanceof TooLarge) return 'its schemas are too large. Select fewer operations'
    if (error instanceof Unsupported) return plainText(error.message)
    throw error
  }
}

function importDocument(
  document: JsonObject,
  name: string,
  options: ImportOptions,
): ImportedContract {
  const all = listOperations(document)
  const selected = select(all, options)
  const keyHeaderOf = createKeyHeaderFinder(document, all, options)
  const server = [document, ...selected.flatMap(({ item, operation }) => [item, operation])]
    .map(serverOf)
    .find((found) => found !== undefined) ?? { origin: '', basePath: '' }
  const writer = new ZodWriter(document)
  const warnings = Object.entries(asObject(document['paths']))
    .filter(([, item]) => resolveRef(document, item) === undefined)
    .map(([path]) => `${path}: skipped: its $ref cannot be resolved`)
  const routes = new Set<string>()
  const converted = selected.flatMap((source) => {
    const warn = (message: string): void =>
      void warnings.push(`${source.method} ${source.path}: ${message}`)
    try {
      const conversion = { document, writer, source, keyHeader: keyHeaderOf(source), warn }
      return [convertOperation(conversion, server, routes, options)]
    } catch (error) {
      if (!(error instanceof Unsupported)) throw error
      warn(`skipped: ${error.message}`)
      return []
    }
  })
  if (converted.length === 0)
    throw new Unsupported(
      ['it has no operation to import', ...warnings.slice(0, REASONS_MAX)].join('. '),
    )
  const schemas = declareSchemas(
    writer,
    converted.flatMap(({ uses }) => uses),
  )
  const unchecked = [...writer.unchecked].map(([keyword, count]) => `${keyword} (${count})`)
  warnings.push(...[...writer.problems].map((problem) => `not validated: ${problem}`))
  if (unchecked.length > 0) warnings.push(`not validated before sending: ${unchecked.join(', ')}`)
  return {
    text: renderModule({ name, document, server }, schemas, converted),
    operations: converted.map((each) => each.name),
    selectedCount: selected.length,
    warnings: warnings.map(plainText),
  }
}

function select(
  all: readonly SourceOperation[],
  { operations = [], tags = [] }: ImportOptions,
): readonly SourceOperation[] {
  const unknownName = operations.find((name) => !all.some((each) => hasName(each, name)))
  if (unknownName !== undefined) throw new Unsupported(`it has no operation '${unknownName}'`)
  const unknownTag = tags.find((tag) => !all.some((each) => hasTag(each, tag)))
  if (unknownTag !== undefined) {
    const known = new Set(all.flatMap(({ operation }) => asArray(operation['tags'])))
    const list = [...known].slice(0, 100).join(', ') || 'none'
    throw new Unsupported(`it has no operation with the tag '${unknownTag}'. Tags: ${list}`)
  }
  const selected = all.filter(
    (each) =>
      operations.length + tags.length === 0 ||
      operations.some((name) => hasName(each, name)) ||
      tags.some((tag) => hasTag(each, tag)),
  )
  if (selected.length <= OPERATIONS_MAX) return selected
  throw new Unsupported(`it has over ${OPERATIONS_MAX} operations. Select fewer`)
}

function hasName({ name, operation }: SourceOperation, wanted: string): boolean {
  return name === wanted || operation['operationId'] === wanted
}

function hasTag({ operation }: SourceOperation, tag: string): boolean {
  return asArray(operation['tags']).includes(tag)
}

function createKeyHeaderFinder(
  document: JsonObject,
  all: readonly SourceOperation[],
  { idempotencyHeader: given }: ImportOptions,
): (source: SourceOperation) => string | undefined {
  if (given !== undefined && !isSendableHeader(given))
    throw new Unsupported(`'${given}' cannot be an idempotency header`)
  const declaredBy = (source: SourceOperation): string | undefined =>
    parametersOf(document, source)
      .flatMap(({ in: location, name }) => (location === 'header' ? String(name) : []))
      .find((name) =>
        given ? name.toLowerCase() === given.toLowerCase() : KNOWN_KEY_HEADER.test(name),
      )
  const isDeclared = given === undefined || all.some((each) => declaredBy(each) !== undefined)
  return (source) => (!isDeclared && source.method === 'POST' ? given : declaredBy(source))
}

interface ConvertedOperation {
  readonly name: string
  readonly kind: 'command' | 'query'
  readonly text: string
  /** The named schemas that it refers to. */
  readonly uses: readonly string[]
}

function convertOperation(
  conversion: Conversion,
  server: Server,
  routes: Set<string>,
  { trustResponses = false }: ImportOptions,
): ConvertedOperation {
  const { source, keyHeader } = conversion
  const { name, method, operation } = source
  if (['HEAD', 'OPTIONS', 'TRACE'].includes(method))
    throw new Unsupported('contracts do not support this method')
  const kind = method === 'GET' ? 'query' : 'command'
  const { input, route, options } = convertRequest(conversion)
  if (routes.has(route)) throw new Unsupported('another operation has the same route')
  const output = convertOutput(conversion) ?? (kind === 'query' ? UNKNOWN : undefined)
  const errors = convertErrors(conversion)
  const hasKey = kind === 'command' && keyHeader !== undefined
  const statuses = errors.map(
    ({ name: error, statuses: all }) =>
      `${error}: ${all.length === 1 ? all[0] : `[${all.join(', ')}]`}`,
  )
  const http = [
    `route: ${quote(route)}`,
    ...basePathOption(conversion, server),
    ...options,
    ...statusOption(conversion),
    ...(hasKey ? [`idempotencyHeader: ${quote(keyHeader)}`] : []),
    ...(errors.length > 0 ? [`errorStatus: ${braces(statuses)}`] : []),
  ]
  const refuses = errors.map((error) => `${error.name}: ${error.code.zod}`)
  const properties = [
    `input: ${input.zod}`,
    ...(output === undefined
      ? []
      : [`output: ${trustResponses ? `trusted(${output.zod})` : output.zod}`]),
    ...(errors.length > 0 ? [`refuses: ${braces(refuses)}`] : []),
    ...(hasKey || method === 'PUT' || method === 'DELETE' ? [`idempotencyKey: 'from-caller'`] : []),
    `http: ${braces(http)}`,
  ]
  routes.add(route)
  const text = `${docComment(operation)}${name}: ${kind}({\n${lines(properties)}\n})`
  const uses = [input, output ?? UNKNOWN, ...errors.map(({ code }) => code)].flatMap(
    (code) => code.uses,
  )
  return { name, kind, text, uses }
}

function basePathOption({ source, warn }: Conversion, main: Server): readonly string[] {
  const { origin, basePath } = serverOf(source.operation) ?? serverOf(source.item) ?? main
  if (!isBasePath(basePath)) throw new Unsupported(`the server's path '${basePath}' is not valid`)
  if (origin !== '' && origin !== main.origin)
    warn(`its server is ${origin}. To call it there, import it into a contract of its own`)
  return basePath === main.basePath ? [] : [`basePath: ${quote(basePath)}`]
}

function docComment({ summary, description, deprecated }: JsonObject): string {
  const given = [summary, description].find((each) => typeof each === 'string' && each !== '')
  const text = typeof given === 'string' ? commentText(given) : ''
  const comment = `${text}${deprecated === true ? ' @deprecated' : ''}`.trim()
  return comment === '' ? '' : `/** ${comment} */\n`
}

function renderModule(
  { name, document, server }: { name: string; document: JsonObject; server: Server },
  schemas: readonly string[],
  operations: readonly ConvertedOperation[],
): string {
  const { title } = asObject(document['info'])
  const { origin, basePath } = server
  const builders = [...new Set(['contract', ...operations.map(({ kind }) => kind)])].toSorted()
  const hasBasePath = basePath !== '' && isBasePath(basePath)
  const conventions = hasBasePath ? `, { http: { basePath: ${quote(basePath)} } }` : ''
  const body = lines(operations.map(({ text }) => text))
  const code = [
    ...schemas,
    `export const ${name} = contract('${name}', {\n${body}\n}${conventions})`,
  ]
  const header = [
    '/**',
    ` * Contract for ${commentText(typeof title === 'string' ? title : name)}. Generated by \`holdfast import openapi\`. Do not edit.`,
    ...(origin === '' ? [] : [` * Server: ${commentText(origin + basePath)}`]),
    ' */',
    `import { ${builders.join(', ')} } from 'holdfast'`,
    `import { z } from 'zod'`,
  ]
  return `${[header.join('\n'), ...declareHelpers(code.join('\n')), ...code].join('\n\n')}\n`
}
