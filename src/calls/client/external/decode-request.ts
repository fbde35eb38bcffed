/**
 * Decodes a request to an external service into an operation and its input. It is the inverse of
 * `request.ts`, and lets a stub implement a contract.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Command, Contract, Query } from '../../model/contract.ts'
import type { NamedOperation } from '../../../core/model/event.ts'
import { ROUTE_PARAMETER } from '../../model/external-route.ts'
import {
  decodeTextFields,
  kindOf,
  type TextField,
} from '../../../core/model/serialization/text-fields.ts'
import { isPlainObject } from '../../../core/model/serialization/shape.ts'
import { parseJson } from '../../../core/model/serialization/json.ts'
import { header } from '../../../core/http/headers.ts'
import { readKey } from '../../../core/http/idempotency-key.ts'
import { DELIMITERS, FORM_TYPE, type Layout, layoutOf } from './layout.ts'

type CalledOperation = NamedOperation<Command | Query>

/** A request as a server receives it. */
interface ReceivedRequest {
  readonly method: string
  /** The path and query string, including the contract's base path. */
  readonly path: string
  /** The headers by lowercase name. */
  readonly headers: Readonly<Record<string, string | undefined>>
  readonly body: Uint8Array | undefined
}

/** What a request asks for. */
export interface DecodedRequest {
  readonly operation: CalledOperation
  /**
   * The input as JSON, with text converted to the types that the schema expects. It is not
   * validated, and the caller has already applied the schema's defaults and transforms.
   */
  readonly input: unknown
  readonly idempotencyKey: string | undefined
}

/** The fields of a request that arrived as text, and those that arrived as JSON. */
interface Fields {
  readonly texts: Map<string, FieldNode>
  readonly json: Map<string, unknown>
}

interface FieldNode extends TextField {
  readonly values: string[]
  children?: Map<string, FieldNode>
}

/** Matches `name[a][b]`. The limit on the depth is that of the encoder. */
const BRACKETS = /^([^[\]]+)((?:\[[^[\]]*\]){1,64})$/

/**
 * Returns `undefined` if no route of the contract matches. If several do, the one with the most
 * literal text wins, so `/charges/search` takes precedence over `/charges/:id`.
 *
 * @throws HF_REQUEST_MALFORMED or HF_IDEMPOTENCY_KEY_INVALID if the request cannot be decoded.
 */
export function decodeExternalRequest(
  contract: Contract,
  request: ReceivedRequest,
): DecodedRequest | undefined {
  const match = matchExternalRoute(contract, request)
  if (match === undefined) return undefined
  const { operation, layout, parameters } = match
  const fields = readPairs(layout, /\?(.*)/s.exec(request.path)?.[1] ?? '')
  for (const [name, text] of parameters) fields.texts.set(name, { values: [decodeSegment(text)] })
  for (const [field, name] of layout.headers) {
    const text = request.headers[name]
    if (text !== undefined) fields.texts.set(field, { values: [text], source: 'header' })
  }
  const keyHeader = operation.http?.idempotencyHeader?.toLowerCase()
  const key = request.headers[keyHeader ?? header.key]
  return {
    operation,
    input: readInput(operation, layout, fields, request),
    idempotencyKey: key === undefined || keyHeader !== undefined ? key : readKey(key),
  }
}

/** The operation that a request addresses, and its path parameters, still percent-encoded. */
interface RouteMatch {
  readonly operation: CalledOperation
  readonly layout: Layout
  readonly parameters: readonly (readonly [string, string])[]
  readonly literalLength: number
}

/** Finds the route of a request as `decodeExternalRequest` does, without reading its input. */
export function matchExternalRoute(
  contract: Contract,
  { method, path }: Pick<ReceivedRequest, 'method' | 'path'>,
): RouteMatch | undefined {
  const [pathname = ''] = path.split('?', 1)
  return Object.values(contract['~contract'].operations)
    .flatMap((each) => (each.kind === 'event' ? [] : (matchRoute(each, method, pathname) ?? [])))
    .toSorted((one, other) => other.literalLength - one.literalLength)[0]
}

function matchRoute(
  operation: CalledOperation,
  method: string,
  path: string,
): RouteMatch | undefined {
  const layout = layoutOf(operation.contract, operation)
  const basePath = operation.http?.basePath ?? ''
  if (layout.method !== method || !path.startsWith(basePath)) return undefined
  const [pattern = ''] = layout.pattern.split('?', 1)
  const names: string[] = []
  const source = pattern
    .replaceAll(/[.*+^${}()|[\]]/g, String.raw`\$&`)
    .replaceAll(ROUTE_PARAMETER, (_, name: string | undefined) => {
      if (name === undefined) return ':'
      names.push(name)
      return '([^/]+)'
    })
  const values = new RegExp(`^${source}$`).exec(path.slice(basePath.length))?.slice(1)
  if (values === undefined) return undefined
  const parameters = names.map((name, index) => [name, values[index] ?? ''] as const)
  return { operation, layout, parameters, literalLength: path.length - values.join('').length }
}

function readInput(
  { input: schema }: CalledOperation,
  layout: Layout,
  { texts, json }: Fields,
  { headers, body = new Uint8Array() }: ReceivedRequest,
): unknown {
  const { bodyField, isForm } = layout
  if (body.length > 0 && isForm !== (headers[header.contentType] ?? '').startsWith(FORM_TYPE))
    throw malformed(`the body must be ${isForm ? FORM_TYPE : 'JSON'}`)
  if (isForm) {
    const form = readPairs(layout, new TextDecoder().decode(body))
    if (bodyField === undefined)
      return decodeTextFields(schema, new Map([...form.texts, ...texts]), toObject(form.json, json))
    const all = new Map([...texts, [bodyField, { values: [], children: form.texts }]])
    const input = decodeTextFields(schema, all, toObject(json))
    return { ...input, [bodyField]: { ...Object(input[bodyField]), ...toObject(form.json) } }
  }
  const value = body.length === 0 ? undefined : parseJson(body)
  if (bodyField !== undefined && value !== undefined) json.set(bodyField, value)
  else if (isPlainObject(value))
    return decodeTextFields(schema, texts, { ...value, ...toObject(json) })
  else if (value !== undefined) return value
  if (texts.size + json.size === 0 && kindOf(schema) === 'scalar') return undefined
  return decodeTextFields(schema, texts, toObject(json))
}

function toObject(...maps: readonly ReadonlyMap<string, unknown>[]): Record<string, unknown> {
  return Object.fromEntries(maps.flatMap((map) => Array.from(map)))
}

/** Reads a query string or a form. */
function readPairs(layout: Layout, text: string): Fields {
  const fields: Fields = { texts: new Map(), json: new Map() }
  for (const [name, value] of new URLSearchParams(text)) {
    const [, root = name, brackets] = BRACKETS.exec(name) ?? []
    const style = layout.styleOf(name)
    if (layout.styleOf(root) === 'brackets') {
      addNested(fields.texts, [root, ...(brackets?.slice(1, -1).split('][') ?? [])], value)
    } else if (style === 'json' || style === 'repeat-json') {
      const parsed = parseJson(Buffer.from(value))
      const earlier = fields.json.get(name)
      fields.json.set(name, style === 'json' ? parsed : [earlier ?? [], [parsed]].flat())
    } else {
      const delimiter = DELIMITERS[style]
      const earlier = fields.texts.get(name)?.values ?? []
      const values = delimiter === undefined ? [value] : value.split(delimiter)
      fields.texts.set(name, { values: [...earlier, ...values] })
    }
  }
  return fields
}

function addNested(
  siblings: Map<string, FieldNode>,
  [given = '', ...rest]: readonly string[],
  value: string,
): void {
  // `name[]` appends an item.
  const key = given === '' ? String(siblings.size) : given
  const node: FieldNode = siblings.getOrInsertComputed(key, () => ({
    values: [],
    source: 'brackets',
  }))
  if (rest.length === 0) node.values.push(value)
  else addNested((node.children ??= new Map()), rest, value)
  if (node.children !== undefined && node.values.length > 0)
    throw malformed(`'${key}' has both a value and nested fields`)
}

function decodeSegment(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw malformed('the path is not percent-encoded UTF-8')
  }
}

function malformed(detail: string): HoldfastError {
  return new HoldfastError('HF_REQUEST_MALFORMED', { detail })
}
