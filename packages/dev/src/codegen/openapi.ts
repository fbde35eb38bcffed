/**
 * Generates an OpenAPI 3.1 document for the commands and queries of a system.
 *
 * Each operation appears once at its public route. On request, the others appear at their internal
 * route `POST /contract/operation`. If two services declare the same route, the first one wins, as it does in
 * the gateway. Third parties are not included.
 *
 * `x-holdfast-*` extensions describe what OpenAPI cannot: the operation's kind, idempotency key,
 * effect and deadline, whether it is safe to retry, and, with the internal operations, the
 * policies of its callers.
 *
 * @see https://spec.openapis.org/oas/v3.1.1
 */
import {
  isRawRoute,
  DEADLINE_MS_DEFAULT,
  DEADLINE_MS_MAX,
  isForeign,
  type Operation,
  type System,
  type WebhookScheme,
} from 'holdfast/internal'
import {
  type CallEdge,
  asArray,
  buildGraph,
  DIALECT,
  toEmbeddedSchema,
  isObject,
  type JsonObject,
  resolvePointer,
  stripUnusedDefs,
  keyName,
} from '../map/index.ts'
import { describeErrorSchemas, withDeclaredErrors } from './openapi-errors.ts'
import { describeEchoedHeaders } from './openapi-headers.ts'
import { describeDenials, describeSecurity, type ServiceAccess } from './openapi-security.ts'
import { describeStream, describeUpload, UPLOAD_FAILURES } from './openapi-streaming.ts'
import { failureSchema, refusalSchema } from './problem-schema.ts'

/** A command or a query. */
export type CallableOperation = Extract<Operation, { readonly kind: 'command' | 'query' }>

/** What an OpenAPI document contains. */
export interface OpenApiOptions {
  /** Also describes internal operations and callers. @defaultValue false */
  readonly internal?: boolean | undefined
  /**
   * The origins of the API, such as `https://api.shop.example`. The base path is appended.
   *
   * @defaultValue the origin that serves the document
   */
  readonly servers?: readonly string[] | undefined
}

/**
 * Generates the OpenAPI document of a system.
 *
 * @example
 * const document = generateOpenApi(market)
 */
export function generateOpenApi(system: System, options: OpenApiOptions = {}): JsonObject {
  const { internal = false, servers = [''] } = options
  const security = describeSecurity(system)
  const tags = new Set<string>()
  const { calls } = buildGraph(system)
  const paths: Record<string, JsonObject> = {}
  const normalizePath = createPathNormalizer()
  const foreign = system.external
    .filter(isForeign)
    .map((each) => ({ ...each, authenticators: [], authorize: {} }))
  for (const service of [...system.services, ...foreign]) {
    for (const each of Object.values(service.contract['~contract'].operations)) {
      if (each.kind === 'event' || isRawRoute(each) || (each.http === undefined && !internal))
        continue
      tags.add(service.name)
      const { method, path: own } = routeOf(each)
      const path = normalizePath(own)
      const callers = calls.filter(
        ({ target, operation }) => target === each.contract && operation === each.name,
      )
      const described = {
        ...buildOperation(system, service, each, path),
        security: security.requirementsOf(service, each.name),
        ...(each.http === undefined
          ? { servers: [{ url: '/', description: 'The internal port.' }] }
          : {}),
        ...(internal ? { 'x-holdfast-callers': callers.map(describeCaller) } : {}),
      }
      paths[path] = { [method]: described, ...paths[path] }
    }
  }
  return {
    openapi: '3.1.1',
    // Contracts have no version number. Use `holdfast contracts --diff` to compare them.
    info: { title: system.name, version: 'unversioned' },
    jsonSchemaDialect: DIALECT,
    servers: servers.map((url) => ({
      url: `${url.replace(/\/+$/, '')}${system.http.basePath}` || '/',
    })),
    tags: [...tags].map((name) => ({ name })),
    paths,
    components: {
      schemas: { failure: failureSchema, ...describeErrorSchemas(system) },
      securitySchemes: security.schemes,
      parameters: { deadline, key },
      responses: {
        failure: {
          description:
            'The request failed. `effect` indicates whether the operation may have taken effect.',
          content: problem(failure),
        },
      },
    },
  }
}

/**
 * Returns a function that maps paths that differ only in parameter names to the first such path
 * that it saw. OpenAPI treats these paths as identical.
 */
function createPathNormalizer(): (path: string) => string {
  const known = new Map<string, string>()
  return (path) => {
    const pattern = path.replaceAll(/\{\w+\}/g, '{}')
    return known.getOrInsert(pattern, path)
  }
}

const failure = { $ref: '#/components/schemas/failure' }

const deadline = {
  name: 'holdfast-deadline-ms',
  in: 'header',
  description:
    'How long the caller will wait, in milliseconds. On the public port, it can shorten the default deadline but not extend it.',
  schema: { type: 'integer', minimum: 1, maximum: DEADLINE_MS_MAX, default: DEADLINE_MS_DEFAULT },
}

const key = {
  name: 'idempotency-key',
  in: 'header',
  required: true,
  description:
    'Identifies the request across retries. Requests with the same key take effect once and receive the same response. The value may be quoted.',
  schema: { type: 'string', minLength: 1, maxLength: 257 },
}

/** The HTTP method, path template (`/orders/{orderId}`) and path parameters of an operation. */
export interface RouteAddress {
  readonly method: 'get' | 'post' | 'put' | 'patch' | 'delete'
  readonly path: string
  readonly parameters: readonly string[]
}

/** Returns the public route of an operation, or its internal route if it has none. */
export function routeOf({ contract, name, http }: CallableOperation): RouteAddress {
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
  PATCH: 'patch',
  DELETE: 'delete',
}

function buildOperation(
  system: System,
  service: ServiceAccess,
  operation: CallableOperation,
  path: string,
): JsonObject {
  const name = `${operation.contract}.${operation.name}`
  const { method, parameters } = routeOf(operation)
  const input = inlineRef(toEmbeddedSchema(operation.input, 'input', { name: `${name}:input` }))
  const { summary, description, headers = {}, cookies = {}, form = false } = operation.http ?? {}
  const rest = omitFields(input, [...parameters, ...Object.keys({ ...headers, ...cookies })])
  // Many proxies drop the body of a DELETE request.
  const hasBody = method !== 'get' && (method !== 'delete' || !isObject(rest['properties']))
  const mediaTypes = ['application/json', ...(form ? FORM_TYPES : [])]
  const content = Object.fromEntries(
    mediaTypes.map((type) => [type, { schema: asOwnSchema(rest, type) }]),
  )
  const responses = buildResponses(service, operation, name)
  return {
    operationId: name,
    ...(summary === undefined ? {} : { summary }),
    ...(description === undefined ? {} : { description }),
    tags: [operation.contract],
    parameters: [
      ...pathParameters(input, parameters, path),
      ...(hasBody ? [] : queryParameters(rest)),
      ...boundParameters(input, 'header', headers),
      ...boundParameters(input, 'cookie', cookies),
      ...webhookParameters(operation),
      ...describeEchoedHeaders(system, operation),
      { $ref: '#/components/parameters/deadline' },
      ...(hasCallerKey(operation) ? [describeKey(operation)] : []),
    ],
    ...(hasBody && rest['type'] !== 'null' ? { requestBody: { required: true, content } } : {}),
    ...(operation.http?.upload && { requestBody: describeUpload(operation.http.upload, rest) }),
    responses: operation.http === undefined ? responses : withDeclaredErrors(system, responses),
    ...buildExtensions(operation),
  }
}

const FORM_TYPES = ['application/x-www-form-urlencoded', 'multipart/form-data']

/** An `$id` must be unique in the document, so each media type's copy of a schema gets its own. */
function asOwnSchema(schema: JsonObject, mediaType: string): JsonObject {
  const { $id } = schema
  return typeof $id === 'string' && FORM_TYPES.includes(mediaType)
    ? { ...schema, $id: `${$id}:${mediaType}` }
    : schema
}

/** Describes the fields that come from headers or from cookies. */
function boundParameters(
  input: JsonObject,
  location: 'header' | 'cookie',
  names: Readonly<Record<string, string | undefined>>,
): readonly JsonObject[] {
  return Object.entries(names).map(([field, name]) => ({
    name,
    in: location,
    required: requiredIn(input['required']).includes(field),
    schema: fieldSchema(input, field),
  }))
}

const WEBHOOK_HEADERS: Readonly<Record<WebhookScheme, readonly string[]>> = {
  standard: ['webhook-id', 'webhook-timestamp', 'webhook-signature'],
  stripe: ['stripe-signature'],
  github: ['x-github-delivery', 'x-hub-signature-256'],
}

function webhookParameters({ http }: CallableOperation): readonly JsonObject[] {
  const scheme = http?.webhook?.scheme
  const declared = new Set(Object.values(http?.headers ?? {}).map((name) => name?.toLowerCase()))
  return (typeof scheme === 'string' ? WEBHOOK_HEADERS[scheme] : [])
    .filter((name) => !declared.has(name))
    .map((name) => ({ name, in: 'header', required: true, schema: { type: 'string' } }))
}

/**
 * The maximum length of a `$ref` chain. Schema libraries emit one reference for each name given to
 * a schema.
 */
const REF_CHAIN_MAX = 8

/** Inlines a top-level `$ref` so that the schema's properties can be read directly. */
export function inlineRef(schema: JsonObject): JsonObject {
  let found = schema
  for (let hops = 0; hops < REF_CHAIN_MAX; hops += 1) {
    const { $ref: reference, ...siblings } = found
    const target = typeof reference === 'string' ? resolvePointer(schema, reference) : undefined
    if (!isObject(target) || target === schema) break
    found = { ...target, ...siblings }
  }
  return stripUnusedDefs(found)
}

/** Returns the input schema without some fields, or the null schema if no fields remain. */
export function omitFields(input: JsonObject, parameters: readonly string[]): JsonObject {
  const { properties, required, ...others } = input
  if (parameters.length === 0) return input
  const keyword = ['anyOf', 'oneOf'].find((each) => Array.isArray(input[each]))
  if (keyword !== undefined) {
    const options = asArray(input[keyword]).map((each) =>
      isObject(each) ? omitFields(each, parameters) : each,
    )
    return { ...input, [keyword]: options }
  }
  if (!isObject(properties)) return input
  const remaining = Object.entries(properties).filter(([name]) => !parameters.includes(name))
  if (remaining.length === 0 && !isObject(input['additionalProperties'])) return { type: 'null' }
  const requiredNames = requiredIn(required).filter((name) => !parameters.includes(name))
  return stripUnusedDefs({
    ...others,
    properties: Object.fromEntries(remaining),
    required: requiredNames,
  })
}

/** Describes the path parameters, using the names in the path template. */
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
    ...(names[index] === field ? {} : { description: `The '${field}' field of the input.` }),
    schema: fieldSchema(input, field),
  }))
}

function queryParameters(input: JsonObject): readonly JsonObject[] {
  const { properties, required } = input
  const requiredNames = requiredIn(required)
  return Object.keys(isObject(properties) ? properties : {}).map((name) => {
    const schema = fieldSchema(input, name)
    const format =
      schema['type'] === 'object' ? { content: { 'application/json': { schema } } } : { schema }
    return { name, in: 'query', required: requiredNames.includes(name), ...format }
  })
}

/** Returns the schema of one input field, together with the definitions that it references. */
function fieldSchema({ properties, $id, $defs }: JsonObject, name: string): JsonObject {
  const field = isObject(properties) ? properties[name] : undefined
  if (!isObject(field)) return { type: 'string' }
  return inlineRef({ $id: `${String($id)}:${name}`, ...field, $defs })
}

function requiredIn(required: unknown): readonly string[] {
  return Array.isArray(required) ? required.map(String) : []
}

function buildResponses(
  service: ServiceAccess,
  operation: CallableOperation,
  name: string,
): JsonObject {
  const denials = Object.entries({
    ...describeDenials(service, operation.name),
    ...(operation.http?.upload && UPLOAD_FAILURES),
  })
  // A public route sends the result after the schema has parsed it. The internal route sends it
  // unparsed, so the schema's input side describes it (ADR 0030).
  const side = operation.http === undefined ? 'input' : 'output'
  const { status = 200, errorStatus = {} } = operation.http ?? {}
  const statusOf = (code: string): number => Number(errorStatus[code] ?? 422)
  const refusals = [
    ...Map.groupBy(Object.entries(operation.refuses), ([code]) => statusOf(code)),
  ].map(([refusalStatus, group]) => {
    const schemas = group.map(([code, schema]) =>
      refusalSchema(name, code, toEmbeddedSchema(schema, side, { name: `${name}:${code}` }), {
        status: refusalStatus,
        isPublic: operation.http !== undefined,
      }),
    )
    const description = `The request was refused (${group.map(([code]) => code).join(', ')}), which is final, or it failed.`
    return [
      refusalStatus,
      { description, content: problem({ oneOf: [...schemas, failure] }) },
    ] as const
  })
  const isReplayable = operation.kind === 'command' && operation.keyed
  const schema = toEmbeddedSchema(operation.output, side, { name: `${name}:output` })
  return {
    [status]: {
      description: 'Success.',
      ...(isReplayable ? { headers: { 'idempotency-replayed': replayedHeader } } : {}),
      ...(status === 204 || status === 205 ? {} : { content: { 'application/json': { schema } } }),
    },
    ...(operation.streaming && describeStream(operation.streaming, schema)),
    ...Object.fromEntries(denials.map(([denied, text]) => [denied, failureResponse(text)])),
    ...Object.fromEntries(refusals),
    default: { $ref: '#/components/responses/failure' },
  }
}

function failureResponse(description: string): JsonObject {
  return { description, content: problem(failure) }
}

const replayedHeader = {
  description:
    'Present and `true` if this is the stored response to an earlier request with the same idempotency key.',
  schema: { const: 'true' },
}

function problem(schema: JsonObject): JsonObject {
  return { 'application/problem+json': { schema } }
}

function describeKey(operation: CallableOperation): JsonObject {
  const isOptional = operation.kind === 'command' && operation.isKeyOptional === true
  return isOptional ? { ...key, required: false } : { $ref: '#/components/parameters/key' }
}

function hasCallerKey(operation: CallableOperation): boolean {
  return (
    operation.kind === 'command' &&
    operation.idempotencyKey === 'from-caller' &&
    operation.http?.webhook === undefined
  )
}

/** Builds the `x-holdfast-*` extensions of an operation. */
function buildExtensions(operation: CallableOperation): JsonObject {
  return {
    'x-holdfast-kind': operation.kind,
    'x-holdfast-public': operation.http !== undefined,
    'x-holdfast-effect': describeEffect(operation),
    'x-holdfast-key': describeKeySource(operation),
    'x-holdfast-idempotent': operation.kind === 'query' || operation.keyed,
    ...(operation.kind === 'query' ? { 'x-holdfast-freshness': operation.freshness } : {}),
    ...(operation.kind === 'command' && operation.compensates !== undefined
      ? { 'x-holdfast-compensates': operation.compensates }
      : {}),
    'x-holdfast-deadline': { defaultMs: DEADLINE_MS_DEFAULT, maxMs: DEADLINE_MS_MAX },
    'x-holdfast-refusals': Object.keys(operation.refuses),
  }
}

function describeCaller({ source, policy }: CallEdge): JsonObject {
  const { deadlineMs, attemptsMax, hasFallback } = policy
  return { service: source, deadlineMs, attemptsMax, fallback: hasFallback }
}

function describeEffect(operation: CallableOperation): string {
  if (operation.kind === 'query') return 'none (read-only)'
  if (operation.compensates !== undefined)
    return `undoes the call to ${operation.compensates} with the same input and idempotency key if it succeeded, and cancels the key`
  return operation.keyed
    ? 'one transaction; once per idempotency key, while the key is retained'
    : 'one transaction per request; unsafe to retry'
}

function describeKeySource(operation: CallableOperation): JsonObject {
  if (operation.kind === 'query' || operation.idempotencyKey === undefined) return { from: 'none' }
  if (operation.idempotencyKey === 'from-caller')
    return hasCallerKey(operation) ? { from: 'header', header: key.name } : { from: 'webhook' }
  return { from: 'input', field: keyName(operation.idempotencyKey) }
}
