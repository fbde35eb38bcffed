/**
 * Serves a stub over the HTTP protocol of the service that it replaces.
 *
 * Invariants:
 *   stub-runs-once-per-key: For a command that declares an idempotency key, the handler runs at most once per key until
 *     it has produced an output or a business error. Concurrent repeats wait for the first request.
 *   stub-rejects-reused-keys: A key that is reused with another input is rejected with 422.
 *   stub-responses-match-the-contract: Outputs and business errors match the contract, or the request fails as a bug in
 *     the stub.
 *   stub-compensation-cancels-the-key: For a service of the system, a compensation cancels its call's key, and its
 *     handler runs only if that call succeeded. A third party makes no such promise.
 */
import {
  decodePrincipal,
  describeIssues,
  EVENTS_PATH,
  header,
  HoldfastError,
  type IncomingRequest,
  problemReply,
  REFUSED_STATUS,
  serialize,
  serializeRefusal,
  toFetchResponse,
  type WireHandler,
  type WireResponse,
} from 'holdfast/internal'
import {
  type DecodedCall,
  decodeCall,
  type StubbedOperation,
  type WireRequest,
} from './decode-call.ts'
import { serviceOf, type Stub } from './stub.ts'

/** Everything that a running stub remembers. It survives a simulated crash. */
export interface StubMemory {
  readonly state: unknown
  /** The stored responses, by operation and idempotency key, oldest first. */
  readonly responses: Map<string, StoredResponse>
}

interface StoredResponse {
  readonly input: string
  readonly response: WireResponse
  /** Set if `response` is that of the call's compensation. */
  readonly isCanceled?: true
}

/** How a stub is served. */
export interface StubServerOptions {
  readonly memory: StubMemory
  /** False if the stub replaces a service of the system, whose callers use Holdfast's protocol. */
  readonly isExternal: boolean
  /** Receives an error that the stub's code threw. The response is then a 500. */
  readonly onError: (error: unknown) => void
  /** Called after each request, before its response is sent. */
  readonly onHandled: () => void
}

const BODY_BYTES_MAX = 16 * 1024 * 1024

/** The number of idempotency keys that a stub retains. */
const KEYS_MAX = 100_000

/** Creates the initial memory of a stub. */
export function createStubMemory(stub: Stub): StubMemory {
  return { state: stub['~stub'].createState(), responses: new Map() }
}

/** Creates the request handler of a stub. */
export function serveStub(stub: Stub, options: StubServerOptions): WireHandler {
  const server = new StubServer(stub, options)
  return async (incoming) => {
    const request = await readRequest(incoming).catch(() => undefined)
    if (request === undefined) return errorResponse(400, 'the body is incomplete or too large')
    try {
      return await server.intercept(request, incoming.signal)
    } catch (error) {
      options.onError(error)
      return errorResponse(500, `the stub of '${serviceOf(stub)}' failed: ${String(error)}`)
    } finally {
      options.onHandled()
    }
  }
}

class StubServer {
  readonly #stub: Stub['~stub']
  readonly #name: string
  readonly #options: StubServerOptions
  /** The latest request in progress for each idempotency key. */
  readonly #running = new Map<string, Promise<unknown>>()

  constructor(stub: Stub, options: StubServerOptions) {
    this.#stub = stub['~stub']
    this.#name = serviceOf(stub)
    this.#options = options
  }

  async intercept(received: WireRequest, signal: AbortSignal): Promise<WireResponse> {
    const { intercept } = this.#stub
    if (intercept === undefined) return this.#route(received)
    const { method, path, headers, body } = received
    const content = body.length === 0 ? {} : { body: Uint8Array.from(body) }
    const request = new Request(`http://${this.#name}${path}`, {
      method,
      headers,
      signal,
      ...content,
    })
    const next = async (replacement: Request = request): Promise<Response> => {
      const { pathname, search } = new URL(replacement.url)
      const response = await this.#route({
        method: replacement.method,
        path: pathname + search,
        headers: Object.fromEntries(replacement.headers),
        // `intercept` may have read the original's body already.
        body: replacement === request ? body : new Uint8Array(await replacement.arrayBuffer()),
      })
      return toFetchResponse(method, response)
    }
    // `stub` has checked the function against the type of the state.
    const intercepted = { request, state: this.#options.memory.state, next } as never
    return toWireResponse(await intercept(intercepted))
  }

  async #route(request: WireRequest): Promise<WireResponse> {
    const { isExternal } = this.#options
    if (!isExternal && request.path === EVENTS_PATH) return jsonResponse(200, '{}')
    const call = await decodeCall(this.#stub.contract, request, isExternal)
    if ('problem' in call) return errorResponse(call.status, call.problem)
    const { operation, idempotencyKey } = call
    if (idempotencyKey === undefined) return (await this.#run(call, request)).response
    const original = isExternal || operation.kind === 'query' ? undefined : operation.compensates
    const owner = findKeyOwner(operation, request)
    const key = JSON.stringify([original ?? operation.name, owner, idempotencyKey])
    const run = async (): Promise<WireResponse> =>
      original === undefined
        ? this.#runOnce(key, call, request)
        : this.#compensate(key, call, request)
    const response = this.#running.get(key)?.then(run, run) ?? run()
    this.#running.set(key, response)
    return response.finally(() => {
      if (this.#running.get(key) === response) this.#running.delete(key)
    })
  }

  async #runOnce(key: string, call: DecodedCall, request: WireRequest): Promise<WireResponse> {
    const stored = this.#options.memory.responses.get(key)
    if (stored?.isCanceled)
      return problemReply(
        new HoldfastError('HF_IDEMPOTENCY_KEY_CANCELLED', { detail: 'the call was compensated' }),
      )
    // The handler may keep the input in its state and change it later.
    const input = JSON.stringify(call.input, stringifyBigint)
    if (stored !== undefined) {
      if (stored.input !== input) return this.#rejectOtherInput()
      return withHeader(stored.response, header.replayed, true)
    }
    const { response, isFinal } = await this.#run(call, request)
    if (isFinal) this.#store(key, { input, response })
    return response
  }

  async #compensate(key: string, call: DecodedCall, request: WireRequest): Promise<WireResponse> {
    const stored = this.#options.memory.responses.get(key)
    const input = JSON.stringify(call.input, stringifyBigint)
    let response = withHeader(jsonResponse(200, 'null'), header.undone, false)
    if (stored !== undefined && stored.input !== input)
      return hasCallerKey(call.operation) && !stored.isCanceled
        ? this.#rejectOtherInput()
        : response
    if (stored?.isCanceled) return withHeader(stored.response, header.replayed, true)
    if (stored !== undefined && stored.response.status !== REFUSED_STATUS) {
      const result = await this.#run(call, request)
      if (!result.isFinal) return result.response
      response = withHeader(result.response, header.undone, true)
    }
    this.#store(key, { input, response, isCanceled: true })
    return response
  }

  #store(key: string, stored: StoredResponse): void {
    const { responses } = this.#options.memory
    responses.set(key, stored)
    if (responses.size > KEYS_MAX) responses.delete(responses.keys().next().value ?? '')
  }

  #rejectOtherInput(): WireResponse {
    const detail = 'the idempotency key was already used with another input'
    return this.#options.isExternal
      ? errorResponse(422, detail)
      : problemReply(new HoldfastError('HF_IDEMPOTENCY_KEY_MISMATCH', { detail }))
  }

  async #run(
    { operation, input, idempotencyKey }: DecodedCall,
    { headers }: WireRequest,
  ): Promise<{ readonly response: WireResponse; readonly isFinal: boolean }> {
    const handler = this.#stub.handlers[operation.name]
    if (handler === undefined) {
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: `${this.#name}.${operation.name} was called, but the stub of '${this.#name}' has no handler for it`,
        fix: `Add \`${operation.name}\` to the stub's \`handlers\`.`,
      })
    }
    const refuse = Object.fromEntries(
      Object.keys(operation.refuses).map((code) => [
        code,
        (data: unknown) => new StubRefusal(code, data),
      ]),
    )
    const { state } = this.#options.memory
    // `stub` has checked the handler against this operation and the type of the state.
    const result = await handler({ input, state, refuse, idempotencyKey, headers } as never)
    return result instanceof Response
      ? { response: await toWireResponse(result), isFinal: false }
      : { response: await encodeResult(operation, result, this.#options.isExternal), isFinal: true }
  }
}

function hasCallerKey(operation: StubbedOperation): boolean {
  return operation.kind === 'command' && operation.idempotencyKey === 'from-caller'
}

/** Returns whose key a request carries. A third party receives none of these headers. */
function findKeyOwner(operation: StubbedOperation, { headers }: WireRequest): string | undefined {
  const caller = hasCallerKey(operation) ? headers[header.caller] : undefined
  const scope = operation.kind === 'command' ? operation.idempotencyScope : undefined
  const principal = decodePrincipal(headers[header.principal] ?? '')
  if (principal === undefined || scope === 'service' || header.keyGenerated in headers)
    return caller
  const tenant: unknown = Reflect.get(principal, 'tenant')
  const isPerTenant = scope === 'tenant' && tenant !== undefined
  return JSON.stringify([caller, tenant, isPerTenant || Reflect.get(principal, 'id')])
}

function withHeader(response: WireResponse, name: string, value: boolean): WireResponse {
  return { ...response, headers: { ...response.headers, [name]: String(value) } }
}

class StubRefusal {
  readonly code: string
  readonly data: unknown

  constructor(code: string, data: unknown) {
    this.code = code
    this.data = data
  }
}

async function encodeResult(
  { contract, name, output, refuses, http }: StubbedOperation,
  result: unknown,
  isExternal: boolean,
): Promise<WireResponse> {
  const refusal = result instanceof StubRefusal ? result : undefined
  const serialized = await (refusal === undefined
    ? serialize(output, result, 'output')
    : serialize(refuses[refusal.code] ?? output, refusal.data, 'business error'))
  if (serialized.issues !== undefined) {
    const subject = refusal === undefined ? 'an output' : `the business error '${refusal.code}'`
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `the stub of ${contract}.${name} returned ${subject} that violates the contract: ${describeIssues(serialized.issues)}`,
      fix: 'Return a value that matches the contract. To send an invalid one on purpose, return a `Response`.',
    })
  }
  const { text } = serialized
  const route = isExternal ? http : undefined
  if (refusal === undefined) return jsonResponse(route?.status ?? 200, text ?? 'null')
  const [status] = [route?.errorStatus?.[refusal.code] ?? []].flat()
  if (status !== undefined) return jsonResponse(status, text ?? '')
  const data: unknown = text === undefined ? undefined : JSON.parse(text)
  const problem = serializeRefusal(`${contract}.${name}`, refusal.code, data)
  return jsonResponse(REFUSED_STATUS, problem, 'application/problem+json')
}

function stringifyBigint(_key: string, value: unknown): unknown {
  return typeof value === 'bigint' ? String(value) : value
}

async function readRequest(incoming: IncomingRequest): Promise<WireRequest> {
  const { method, path, headers } = incoming
  const hasBody = method !== 'GET' && method !== 'HEAD'
  const body = hasBody ? await incoming.readBody(BODY_BYTES_MAX) : new Uint8Array()
  return { method, path, headers, body }
}

async function toWireResponse(response: Response): Promise<WireResponse> {
  const body = new Uint8Array(await response.arrayBuffer())
  return { status: response.status, headers: Object.fromEntries(response.headers), body }
}

function jsonResponse(status: number, text: string, type = 'application/json'): WireResponse {
  const body = new TextEncoder().encode(status === 204 ? '' : text)
  return { status, headers: { 'content-type': type }, body }
}

/** Uses the shape from which most SDKs, and Holdfast's own client, take the message. */
function errorResponse(status: number, message: string): WireResponse {
  return jsonResponse(status, JSON.stringify({ status, detail: message, error: { message } }))
}
