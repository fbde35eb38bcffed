/**
 * The contracts of a system as OpenAPI 3.1: what can be asked for, and how it behaves.
 *
 * Promise: every operation of every own service is in it once: at its public route, or at the default
 * one, `POST /contract/operation`, which only services use. If two services declare one route, the first
 * has it, as at the gateway. Foreign contracts are left to their owners.
 *
 * What OpenAPI has no word for stands in `x-holdfast-…`: the kind, the key rule, the effect, whether it
 * may be repeated, how long one may wait, and by whom it is called with which deadline and attempts.
 *
 * @see https://spec.openapis.org/oas/v3.1.1
 */
import {
  DEADLINE_MS_DEFAULT,
  DEADLINE_MS_MAX,
  type Operation,
  type System,
} from 'holdfast/internal'
import {
  type CallArrow,
  graphOf,
  DIALECT,
  embeddedShape,
  isObject,
  type JsonObject,
  referred,
  trimmed,
  keyName,
} from '../map/index.ts'
import { failureShape, refusalShape } from './problem-schema.ts'

/** An operation that can be asked for. */
export type Asked = Extract<Operation, { readonly kind: 'command' | 'query' }>

/**
 * The OpenAPI document of a system.
 *
 * @example
 * const document = openApiOf(market)
 */
export function openApiOf(system: System): JsonObject {
  const { calls } = graphOf(system)
  const paths: Record<string, JsonObject> = {}
  const pathOf = sharedPaths()
  for (const { contract } of system.services) {
    for (const each of Object.values(contract['~contract'].operations)) {
      if (each.kind === 'event') continue
      const { method, path: own } = addressOf(each)
      const path = pathOf(own)
      const callers = calls.filter(
        ({ target, operation }) => target === each.contract && operation === each.name,
      )
      paths[path] = { [method]: operationOf(each, callers, path), ...paths[path] }
    }
  }
  return {
    openapi: '3.1.1',
    // Contracts are compared with `holdfast contracts --diff`; they carry no version of their own.
    info: { title: system.name, version: 'unversioned' },
    jsonSchemaDialect: DIALECT,
    tags: system.services.map(({ name }) => ({ name })),
    paths,
    components: {
      schemas: { failure: failureShape },
      parameters: { deadline, key },
      responses: {
        failure: {
          description: 'A failure. `effect` says whether the service may have acted.',
          content: problem(failure),
        },
      },
    },
  }
}

/** Paths that differ by the names of their fields only are one to OpenAPI: the first gives the names. */
function sharedPaths(): (path: string) => string {
  const known = new Map<string, string>()
  return (path) => {
    const shape = path.replaceAll(/\{\w+\}/g, '{}')
    const first = known.get(shape) ?? path
    known.set(shape, first)
    return first
  }
}

const failure = { $ref: '#/components/schemas/failure' }

const deadline = {
  name: 'holdfast-deadline-ms',
  in: 'header',
  description:
    'How long the caller waits, in ms. On the public port it can shorten the default deadline but not extend it.',
  schema: { type: 'integer', minimum: 1, maximum: DEADLINE_MS_MAX, default: DEADLINE_MS_DEFAULT },
}

const key = {
  name: 'idempotency-key',
  in: 'header',
  required: true,
  description: 'Names the intent: the same key, the same effect, the same answer. Quoted or bare.',
  schema: { type: 'string', minLength: 1, maxLength: 257 },
}

/** Where an operation is asked for: `/orders/{orderId}` and the names of its parameters. */
export interface RouteAddress {
  readonly method: 'get' | 'post' | 'put' | 'delete'
  readonly path: string
  readonly parameters: readonly string[]
}

/** The public address of an operation, or the one that only services use. */
export function addressOf({ contract, name, http }: Asked): RouteAddress {
  const route = http?.route ?? `POST /${contract}/${name}`
  const [verb = '', pattern = ''] = route.split(' ', 2)
  const path = pattern.replaceAll(/:(\w+)/g, '{$1}')
  const parameters = [...pattern.matchAll(/:(\w+)/g)].map(([, each = '']) => each)
  return { method: methods[verb] ?? 'post', path, parameters }
}

const methods: Readonly<Record<string, RouteAddress['method']>> = {
  GET: 'get',
  POST: 'post',
  PUT: 'put',
  DELETE: 'delete',
}

function operationOf(asked: Asked, callers: readonly CallArrow[], path: string): JsonObject {
  const name = `${asked.contract}.${asked.name}`
  const { method, parameters } = addressOf(asked)
  const input = opened(embeddedShape(asked.input, 'input', { name: `${name}:input` }))
  const rest = restOf(input, parameters)
  const hasBody = method !== 'get'
  return {
    operationId: name,
    tags: [asked.contract],
    parameters: [
      ...pathParameters(input, parameters, path),
      ...(hasBody ? [] : queryParameters(rest)),
      { $ref: '#/components/parameters/deadline' },
      ...(isFromCaller(asked) ? [{ $ref: '#/components/parameters/key' }] : []),
    ],
    ...(hasBody && rest['type'] !== 'null'
      ? { requestBody: { required: true, content: { 'application/json': { schema: rest } } } }
      : {}),
    responses: responsesOf(asked, name),
    ...behaviourOf(asked, callers),
  }
}

/** A library writes one reference for each name that a schema was given; nobody gives more. */
const NAMES_MAX = 8

/** A shape that is only a reference, as what it refers to: whoever asks for its fields finds them. */
function opened(shape: JsonObject): JsonObject {
  let found = shape
  for (let names = 0; names < NAMES_MAX; names += 1) {
    const { $ref: reference, ...beside } = found
    const target = typeof reference === 'string' ? referred(shape, reference) : undefined
    if (!isObject(target) || target === shape) break
    found = { ...target, ...beside }
  }
  return trimmed(found)
}

/** What is left of an input for the query or the body; nothing where the path took every field. */
function restOf(input: JsonObject, parameters: readonly string[]): JsonObject {
  const { properties, required, ...others } = input
  if (parameters.length === 0 || !isObject(properties)) return input
  const left = Object.entries(properties).filter(([name]) => !parameters.includes(name))
  if (left.length === 0 && !isObject(input['additionalProperties'])) return { type: 'null' }
  const needed = requiredIn(required).filter((name) => !parameters.includes(name))
  return trimmed({ ...others, properties: Object.fromEntries(left), required: needed })
}

/** The fields that stand in the path, by the names that the path has for them. */
function pathParameters(
  input: JsonObject,
  parameters: readonly string[],
  path: string,
): readonly JsonObject[] {
  const names = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name)
  return parameters.map((field, index) => ({
    name: names[index],
    in: 'path',
    required: true,
    ...(names[index] === field ? {} : { description: `The field '${field}' of the input.` }),
    schema: fieldShape(input, field),
  }))
}

function queryParameters(input: JsonObject): readonly JsonObject[] {
  const { properties, required } = input
  const needed = requiredIn(required)
  return Object.keys(isObject(properties) ? properties : {}).map((name) => ({
    name,
    in: 'query',
    required: needed.includes(name),
    schema: fieldShape(input, name),
  }))
}

/** One field of an input as a shape of its own, with the definitions to which it refers. */
function fieldShape({ properties, $id, $defs }: JsonObject, name: string): JsonObject {
  const field = isObject(properties) ? properties[name] : undefined
  if (!isObject(field)) return { type: 'string' }
  return opened({ $id: `${String($id)}:${name}`, ...field, $defs })
}

function requiredIn(required: unknown): readonly string[] {
  return Array.isArray(required) ? required.map(String) : []
}

function responsesOf(asked: Asked, name: string): JsonObject {
  // A public route responds with the parsed result, and the internal route with the schema's input.
  const side = asked.http === undefined ? 'input' : 'output'
  const refusals = Object.entries(asked.refuses).map(([code, shape]) =>
    refusalShape(name, code, embeddedShape(shape, side, { name: `${name}:${code}` })),
  )
  const isReplayable = asked.kind === 'command' && asked.keyed
  return {
    [asked.http?.status ?? 200]: {
      description: 'Done.',
      ...(isReplayable ? { headers: { 'idempotency-replayed': replayed } } : {}),
      content: {
        'application/json': {
          schema: embeddedShape(asked.output, side, { name: `${name}:output` }),
        },
      },
    },
    ...(refusals.length === 0
      ? {}
      : {
          422: {
            description: `Refused, finally: ${Object.keys(asked.refuses).join(', ')}; or a failure.`,
            content: problem({ oneOf: [...refusals, failure] }),
          },
        }),
    default: { $ref: '#/components/responses/failure' },
  }
}

const replayed = {
  description: 'There and `true` if the answer was given before, to the same key.',
  schema: { const: 'true' },
}

function problem(schema: JsonObject): JsonObject {
  return { 'application/problem+json': { schema } }
}

function isFromCaller(asked: Asked): boolean {
  return asked.kind === 'command' && asked.key === 'from-caller'
}

/** What OpenAPI has no word for. */
function behaviourOf(asked: Asked, callers: readonly CallArrow[]): JsonObject {
  return {
    'x-holdfast-kind': asked.kind,
    'x-holdfast-public': asked.http !== undefined,
    'x-holdfast-effect': effectOf(asked),
    'x-holdfast-key': keyRuleOf(asked),
    'x-holdfast-repeatable': asked.kind === 'query' || asked.keyed,
    ...(asked.kind === 'query' ? { 'x-holdfast-freshness': asked.freshness } : {}),
    'x-holdfast-deadline': { defaultMs: DEADLINE_MS_DEFAULT, maxMs: DEADLINE_MS_MAX },
    'x-holdfast-refusals': Object.keys(asked.refuses),
    'x-holdfast-callers': callers.map(({ source, policy }) => ({
      service: source,
      deadlineMs: policy.deadlineMs,
      attemptsMax: policy.attemptsMax,
      fallback: policy.hasFallback,
    })),
  }
}

function effectOf(asked: Asked): string {
  if (asked.kind === 'query') return 'none: it only reads'
  return asked.keyed
    ? 'one transaction; once per key, while the key is kept'
    : 'one transaction for each request; not safe to repeat'
}

function keyRuleOf(asked: Asked): JsonObject {
  if (asked.kind === 'query' || asked.key === undefined) return { from: 'none' }
  if (asked.key === 'from-caller') return { from: 'header', header: key.name }
  return { from: 'input', field: keyName(asked.key) }
}
