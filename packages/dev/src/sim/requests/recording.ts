/**
 * Reads a recording: requests in an editable file, with references in place of IDs and credentials.
 */
import { HoldfastError, type System } from 'holdfast/internal'
import { asObject } from '../../codegen/index.ts'
import { isObject } from '../../map/index.ts'
import { findOperationByRoute } from '../checks/operations.ts'
import { authenticate } from './contract-endpoints.ts'
import { encodeForm, FORM, toHeaders, toText, withQuery } from './encode.ts'
import { type Endpoint, listDependencies, type Step, withoutParameters } from './step.ts'
import { fieldOf, listLeaves } from './json-leaves.ts'

/** One entry of a recording's `requests`. */
export interface RecordedRequest {
  readonly id: number
  /** Such as `GET /orders/{{2.body.id}}`. */
  readonly request: string
  /** The program that receives it. It can be omitted for the scenario's first program. */
  readonly service?: string
  readonly user?: string
  /** True if the response signs the user in. */
  readonly signsIn?: boolean
  /** The scheme with which the user's token is sent. @defaultValue 'Bearer' */
  readonly scheme?: string
  /** The header that carries the token without a scheme, if it is not `Authorization`. */
  readonly tokenHeader?: string
  readonly query?: unknown
  readonly headers?: unknown
  readonly body?: unknown
  /** False if the request was refused when it was recorded. */
  readonly succeeds?: boolean
}

/** A step of a recording. */
export interface RecordedStep extends Step {
  readonly succeeds: boolean
}

/** Stands for a value that reached the client in another way, such as the token in an email. */
export const SECRET = '{{secret}}'

/** The maximum number of requests in one recording. */
export const REQUESTS_MAX = 100

const TYPES: Readonly<Record<string, string>> = {
  id: 'number',
  request: 'string',
  service: 'string',
  user: 'string',
  signsIn: 'boolean',
  scheme: 'string',
  tokenHeader: 'string',
  query: 'object',
  headers: 'object',
  body: 'any',
  succeeds: 'boolean',
} satisfies Record<keyof RecordedRequest, string>

/** What can receive the requests of a recording. */
interface Receivers {
  readonly system: System
  readonly programs: readonly string[]
  readonly endpoints: readonly Endpoint[]
}

/** Converts a parsed recording to steps. @throws HF_CONFIG_INVALID (effect none) with the invalid place. */
export function parseRecording(
  parsed: unknown,
  file: string,
  receivers: Receivers,
): readonly RecordedStep[] {
  const invalid = (problem: string): HoldfastError =>
    new HoldfastError('HF_CONFIG_INVALID', {
      detail: `${file}: ${problem}`,
      fix: 'Correct the file, or record it again. docs/test/generated-workloads.md describes the format.',
    })
  const { requests, ...others } = asObject(parsed)
  if (
    !Array.isArray(requests) ||
    requests.length === 0 ||
    requests.length > REQUESTS_MAX ||
    Object.keys(others).length > 0
  )
    throw invalid(`it must have only \`requests\`, an array of 1 to ${REQUESTS_MAX} requests`)
  const ids = new Set<unknown>()
  return requests.map((entry: RecordedRequest, index) => {
    const problem = findProblem(entry, ids)
    if (problem !== undefined) throw invalid(`requests[${index}]${problem}`)
    const { id, request, user, query, headers, body, signsIn = false, succeeds = true } = entry
    const endpoint = toEndpoint(entry, receivers)
    if (endpoint === undefined)
      throw invalid(`requests[${index}] is for no service or program of the scenario`)
    ids.add(id)
    const path = request.slice(request.indexOf('/'))
    return { id, endpoint, user, signsIn, succeeds, input: { path, query, headers, body } }
  })
}

function findProblem(entry: unknown, ids: ReadonlySet<unknown>): string | undefined {
  if (!isObject(entry)) return ' must be an object'
  for (const [name, value] of Object.entries(entry)) {
    if (!Object.hasOwn(TYPES, name)) return `.${name} is none of ${Object.keys(TYPES).join(', ')}`
    if (TYPES[name] !== 'any' && typeof value !== TYPES[name])
      return `.${name} must be of type ${TYPES[name]}`
  }
  if (!Number.isInteger(entry['id']) || ids.has(entry['id'])) return '.id must be a unique integer'
  if (!/^(?:GET|POST|PUT|PATCH|DELETE) \/[^\s?]*$/.test(String(entry['request'])))
    return ".request must be a method and a path without a query, such as 'POST /orders'"
  const missing = listDependencies(entry).find((id) => !ids.has(id))
  return missing === undefined
    ? undefined
    : ` refers to request ${missing}, which does not precede it`
}

function toEndpoint(
  entry: RecordedRequest,
  { system, programs, endpoints }: Receivers,
): Endpoint | undefined {
  const route = entry.request.replaceAll(/\{\{[^{}]*\}\}/g, '{id}')
  const [method = '', pattern = ''] = route.split(' ')
  const findOperation = (name: string): string | undefined =>
    findOperationByRoute(system, name, { method, path: pattern })?.name
  const owner = system.services.find(
    ({ name }) => (entry.service ?? name) === name && findOperation(name) !== undefined,
  )
  const service = owner?.name ?? programs.find((name) => (entry.service ?? name) === name)
  if (service === undefined) return undefined
  const name = owner === undefined ? `${service} ${route}` : `${service}.${findOperation(service)}`
  const described = endpoints.find(
    (each) => withoutParameters(each.name) === withoutParameters(name),
  )
  const { scheme = 'Bearer', tokenHeader } = entry
  const keyHeader = Object.keys(asObject(entry.headers)).find((each) =>
    /idempotency-key$/i.test(each),
  )
  return {
    name,
    service,
    route,
    isQuery: method === 'GET',
    access: 'undeclared',
    isDeclared: false,
    schema: {},
    document: {},
    ...described,
    hasIdempotencyKey: keyHeader !== undefined || described?.keyOf !== undefined,
    encode: (input, sender) => {
      const { path, query, headers: recorded, body } = asObject(input)
      const headers: Readonly<Record<string, string>> = {
        ...toHeaders(recorded),
        ...(keyHeader !== undefined && { [keyHeader]: sender.idempotencyKey }),
        ...(owner === undefined
          ? sender.session?.toHeaders(
              tokenHeader === undefined ? ['authorization', `${scheme} `] : [tokenHeader, ''],
            )
          : authenticate(owner, sender)),
      }
      const isForm = headers['content-type']?.startsWith(FORM) === true
      return {
        method,
        path: withQuery(toText(path), query),
        headers,
        body: isForm ? encodeForm(body) : body,
      }
    },
  }
}

/** Lists the names of the fields whose whole value was replaced with `SECRET`. */
export function listSecretFields(requests: unknown): readonly string[] {
  const secrets = listLeaves(requests).filter(([, value]) => value === SECRET)
  return [...new Set(secrets.map(([path]) => fieldOf(path)))]
}
