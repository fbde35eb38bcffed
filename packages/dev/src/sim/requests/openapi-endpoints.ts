/**
 * The operations of a program, from its OpenAPI document.
 *
 * Only the path of the document's server is used. Every request goes to the simulated program.
 */
import { HoldfastError } from 'holdfast/internal'
import {
  ANY_TYPE,
  asObject,
  flatten,
  FORM_TYPE,
  JSON_TYPE,
  listOperations,
  normalize,
  resolveRef,
  serverOf,
  type SourceOperation,
  Unsupported,
} from '../../codegen/index.ts'
import { asArray, type JsonObject } from '../../map/index.ts'
import {
  encodeForm,
  encodeMultipart,
  FORM,
  MULTIPART,
  toHeaders,
  toText,
  withQuery,
} from './encode.ts'
import type { TokenHeader } from './session.ts'
import { listLeaves } from './json-leaves.ts'
import type { Endpoint } from './step.ts'

const PATH_PARAMETER = /\{([^{}]+)\}/g
const MULTIPART_TYPE = /^multipart\/form-data/
const KEY_HEADER = /^(?:x-)?idempotency-key$/i

/**
 * Lists the operations of a document, and describes those that cannot be called.
 *
 * @throws HF_CONFIG_INVALID (effect none) with the place at which the document is invalid.
 */
export function listOpenApiEndpoints(
  service: string,
  parsed: unknown,
  file: string,
): { readonly endpoints: readonly Endpoint[]; readonly notes: readonly string[] } {
  const document = validate(parsed, file)
  const all = listOperations(document)
    .filter(({ method }) => !/^(?:HEAD|OPTIONS|TRACE)$/.test(method))
    .map((source) => toEndpoint(service, document, source))
  if (all.length === 0) throw invalid(file, '#/paths has no operation')
  return {
    endpoints: all.filter((each) => typeof each !== 'string'),
    notes: all.filter((each) => typeof each === 'string'),
  }
}

function validate(parsed: unknown, file: string): JsonObject {
  try {
    const document = normalize(parsed)
    for (const [path, $ref] of listLeaves(document)) {
      // Requests do not depend on these parts.
      if (path.at(-1) !== '$ref' || path.some((part) => /^(?:responses|examples?)$/.test(part)))
        continue
      if (resolveRef(document, { $ref }) !== undefined) continue
      const pointer = path.map((part) => part.replaceAll('~', '~0').replaceAll('/', '~1')).join('/')
      throw new Unsupported(`#/${pointer} refers to '${$ref}', which is not in the document`)
    }
    return document
  } catch (error) {
    throw error instanceof Unsupported ? invalid(file, error.message) : error
  }
}

function invalid(file: string, problem: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `${file}: ${problem}`,
    fix: 'Correct the document. It must be OpenAPI 2.0, 3.0 or 3.1, bundled into one file.',
  })
}

function toEndpoint(
  service: string,
  document: JsonObject,
  source: SourceOperation,
): Endpoint | string {
  const { method, operation, item } = source
  const pattern = (serverOf({ ...document, ...item, ...operation })?.basePath ?? '') + source.path
  const name = `${service} ${method} ${pattern}`
  const content = asObject(asObject(resolveRef(document, operation['requestBody']))['content'])
  const types = method === 'GET' ? [] : Object.keys(content)
  const [type] = [JSON_TYPE, FORM_TYPE, ANY_TYPE, MULTIPART_TYPE].flatMap((kind) =>
    types.filter((each) => kind.test(each)),
  )
  if (type === undefined && types.length > 0)
    return `${name} was not called, because its body is ${types[0]}`
  if (JSON.stringify(operation['responses'] ?? {}).includes('"text/event-stream"'))
    return `${name} was not called, because a program's event streams are not simulated`
  const isForm = FORM_TYPE.test(type ?? '')
  const parameters = [
    // Some documents do not declare the parameters in their paths.
    ...[...pattern.matchAll(PATH_PARAMETER)].map(([, each]) => ({ in: 'path', name: each })),
    ...asArray(item['parameters']),
    ...asArray(operation['parameters']),
  ].map((each) => asObject(resolveRef(document, each)))
  const keyHeader = parameters
    .map((each) => String(each['name']))
    .find((each) => KEY_HEADER.test(each))
  const properties = {
    ...describeParameters(parameters),
    ...(type !== undefined && { body: asObject(content[type])['schema'] ?? { type: 'object' } }),
  }
  const { access, tokenHeader } = readSecurity(document, operation)
  return {
    name,
    service,
    route: `${method} ${pattern}`,
    isQuery: method === 'GET',
    access,
    isDeclared: false,
    hasIdempotencyKey: keyHeader !== undefined,
    schema: { type: 'object', properties, required: Object.keys(properties) },
    document,
    encode: (input, { session, idempotencyKey }) => {
      const { path, query, header, body } = asObject(input)
      const filled = pattern.replaceAll(PATH_PARAMETER, (_, field: string) =>
        encodeURIComponent(toText(asObject(path)[field])),
      )
      const headers = {
        ...(type !== undefined && {
          'content-type': isForm ? FORM : JSON_TYPE.test(type) ? type : 'application/json',
        }),
        ...toHeaders(header),
        ...(keyHeader !== undefined && { [keyHeader]: idempotencyKey }),
        ...session?.toHeaders(tokenHeader),
      }
      const request = { method, path: withQuery(filled, query), headers }
      if (MULTIPART_TYPE.test(type ?? '')) {
        const parts = encodeMultipart(body, listFileFields(document, properties.body))
        return { ...request, headers: { ...headers, 'content-type': MULTIPART }, body: parts }
      }
      return {
        ...request,
        body: isForm ? encodeForm(body) : JSON.stringify(body),
      }
    },
  }
}

function listFileFields(document: JsonObject, schema: unknown): readonly string[] {
  return Object.entries(asObject(flatten(document, schema)['properties']))
    .filter(([, each]) => /"(?:binary|file|contentMediaType)"/.test(JSON.stringify(each)))
    .map(([name]) => name)
}

/** Returns an object schema for each of `path`, `query` and `header` that has parameters. */
function describeParameters(parameters: readonly JsonObject[]): JsonObject {
  const generated = parameters.filter(
    ({ name, in: place }) =>
      place !== 'cookie' &&
      !KEY_HEADER.test(String(name)) &&
      !/^(?:authorization|content-type|accept)$/i.test(String(name)),
  )
  const places = [...Map.groupBy(generated, (each) => String(each['in']))].map(([place, own]) => [
    place,
    {
      type: 'object',
      properties: Object.fromEntries(
        own.map(({ name, schema }) => [name, schema ?? { type: 'string' }]),
      ),
      required: own
        .filter(({ required }) => required === true || place === 'path')
        .map(({ name }) => name),
    },
  ])
  return Object.fromEntries(places)
}

function readSecurity(
  document: JsonObject,
  operation: JsonObject,
): Pick<Endpoint, 'access'> & { readonly tokenHeader: TokenHeader } {
  const security = operation['security'] ?? document['security']
  const choices = asArray(security).map((each) => Object.keys(asObject(each)))
  const schemes = asObject(asObject(document['components'])['securitySchemes'])
  const scheme = asObject(resolveRef(document, schemes[choices.flat()[0] ?? '']))
  const name = scheme['in'] === 'header' ? String(scheme['name']).toLowerCase() : 'authorization'
  const isOpen = choices.length === 0 || choices.some((each) => each.length === 0)
  return {
    access: security === undefined ? 'undeclared' : isOpen ? 'open' : 'restricted',
    tokenHeader: [name, name === 'authorization' ? 'Bearer ' : ''],
  }
}
