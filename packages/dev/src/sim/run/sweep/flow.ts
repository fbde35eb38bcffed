/**
 * Flows, which are the tests that a sweep repeats, and the requests that they send.
 */
import {
  assertKnownOptions,
  type Contract,
  type Duration,
  durationMs,
  HoldfastError,
  isHoldfastError,
  Refused,
  catalog,
  type System,
  toFetchResponse,
} from 'holdfast/internal'
import { isObject } from '../../../map/index.ts'
import { toWords } from '../../checks/data/names.ts'
import { findOperationByRoute } from '../../checks/operations.ts'
import type { Client, RawRequest, WorkloadContext } from '../../cluster/workload.ts'
import { NO_REPLY, parseCookies, type Reply, toReply } from './reply.ts'
import { parseContent, toRoute, type VendorCall } from './vendor-calls.ts'

/**
 * A test that uses the application as a client would. It runs many times, so it must keep no state outside itself,
 * and must take IDs from responses. It needs no assertion. Any that it has must hold in the undisturbed run.
 *
 * @example
 * const flow: Flow = async (app) => {
 *   await app.fetch('/orders', { method: 'POST', json: { id: 'o1', sku: 'tea' } })
 *   await app.advance('1d')
 *   await app.fetch('/orders/o1/cancel', { method: 'POST' })
 * }
 */
export type Flow = (app: FlowContext) => Promise<unknown>

/** The options of `FlowContext.fetch`. */
export interface FlowRequestInit extends Pick<RequestInit, 'method' | 'body'> {
  /** A function is called for each delivery, so that a webhook which arrives late gets a fresh signature. */
  readonly headers?: RequestInit['headers'] | (() => RequestInit['headers'])
  /**
   * A webhook is repeated after any status but 2xx, arrives again later, and is overtaken by the next one.
   *
   * @defaultValue true for a POST with a signature header, or to a path such as `/webhooks/stripe` or `/stripe-webhook`
   */
  readonly webhook?: boolean
  /** A value to send as JSON, in place of `body`. */
  readonly json?: unknown
  /** The name of a browser, which sends back the cookies that it has received. @defaultValue one for the flow */
  readonly session?: string
}

/**
 * What a flow can do. Its requests are sent one at a time, and each returns once the work that it has started has
 * ended or waits for a timer. The sweep adds the overlaps.
 */
export interface FlowContext extends Pick<
  WorkloadContext,
  'client' | 'token' | 'sql' | 'jobs' | 'workflows' | 'emit'
> {
  /**
   * Sends a request. A path goes to the service that has the route, or else to the first program. A URL such as
   * `http://admin/users` names another program. Redirects are not followed.
   *
   * @throws TypeError if no response arrives within 30 seconds of virtual time
   */
  readonly fetch: (pathOrUrl: string, request?: FlowRequestInit) => Promise<Response>
  /**
   * Returns the `state` of a vendor's fake or of a stub, which the flow may change, for example to complete a
   * payment.
   */
  readonly state: WorkloadContext['state'] & ((vendor: string) => unknown)
  /** Lets virtual time pass. Timers and schedules run, and idle time is skipped. */
  advance(by: Duration): Promise<void>
  /** Returns the calls that a vendor or a replaced dependency has handled, such as a mail with a link in it. */
  calls(vendor: string): readonly Pick<VendorCall, 'name' | 'input' | 'output'>[]
}

/** A request that can be sent again, also in a later run that has been identical until then. */
export interface FlowRequest<Value = unknown> {
  /** The operation, such as `POST /orders/:id` or `orders.place`. */
  readonly name: string
  readonly path?: string
  readonly input: unknown
  readonly isQuery: boolean
  /** True if a client may expect that sending it twice is the same as sending it once. */
  readonly isIdempotent: boolean
  readonly isWebhook?: boolean
  /** True if no route stands before it, so that it is unknown whether the application would send it twice. */
  readonly isDirect?: boolean
  /** `unwrap` returns or throws what the flow receives. */
  send(world: WorkloadContext): Promise<{ readonly reply: Reply; readonly unwrap: () => Value }>
}

/** The run that a flow drives. */
export interface FlowHost {
  readonly world: WorkloadContext
  readonly system: System
  readonly programs: readonly string[]
  readonly vendorCalls: readonly VendorCall[]
  send<Value>(request: FlowRequest<Value>): Promise<Value>
  advance(ms: number): Promise<void>
  readVendorState(address: string): unknown
}

const DEADLINE = '30s'

/** The headers with which clients and the senders of webhooks identify a request. */
const KEY_HEADER = /idempoten|^(?:webhook|svix)-id$|-(?:delivery|event)(?:-id)?$/
const KEY_FIELD = /^(?:(?:event|request|message|delivery)_)?id$|idempoten/

const WEBHOOK_HEADER = /signature|hmac/
/** `POST /webhooks` and `POST /webhooks/7` usually manage the application's own webhooks. */
const WEBHOOK_PATH =
  /hooks?(?:\/[a-z][a-z_.-]*)+\/?$|webhook\/?$|(?:stripe|payments?|billing)[/-]webhooks$/i

/** Matches the type and the first field of an operation. */
const GRAPHQL = /^\s*(?:(query|mutation)\b[^{]*)?\{\s*(\w+)/

/** Creates the argument of a flow for one run. */
export function createFlowContext(host: FlowHost): FlowContext {
  const { world } = host
  const jars = new Map<string, Readonly<Record<string, string>>>()
  let clients = 0
  return {
    token: (claims) => world.token(claims),
    sql: world.sql,
    // The type of the argument selects the overload.
    state: ((owner: string | Parameters<typeof world.state>[0]) =>
      typeof owner === 'string' ? host.readVendorState(owner) : world.state(owner)) as never,
    jobs: createVerbs(host, 'jobs'),
    workflows: createVerbs(host, 'workflows'),
    // The wrapper passes its arguments on unchanged.
    emit: (async (...args: unknown[]) =>
      host.send(
        toDirectRequest('emit', args, (own) => Reflect.apply(own.emit, own, args)),
      )) as never,
    advance: async (by) => host.advance(durationMs(by)),
    calls: (vendor) => host.vendorCalls.filter((each) => each.vendor === vendor),
    client: (contract, options) =>
      createClient(host, contract, { session: `client ${(clients += 1)}`, ...options }),
    fetch: async (pathOrUrl, options = {}) => {
      assertKnownOptions('fetch', options, [
        'method',
        'headers',
        'body',
        'json',
        'session',
        'webhook',
      ])
      const { session = '', ...init } = options
      const response = await host.send(
        await toHttpRequest(host, pathOrUrl, init, jars.get(session)),
      )
      const received = response.headers.getSetCookie().map((each) => each.replace(/;.*/, ''))
      jars.set(session, { ...jars.get(session), ...parseCookies(received) })
      return response
    },
  }
}

async function toHttpRequest(
  { system, programs }: FlowHost,
  pathOrUrl: string,
  { json, webhook, headers: given, ...init }: FlowRequestInit,
  jar: Readonly<Record<string, string>> = {},
): Promise<FlowRequest<Response>> {
  const url = new URL(pathOrUrl, 'http://localhost')
  const content = json !== undefined && {
    body: new Blob([JSON.stringify(json)], { type: 'application/json' }),
  }
  const readHeaders = (): Record<string, string> =>
    Object.fromEntries(new Headers(typeof given === 'function' ? given() : given))
  const request = new Request(url, { ...init, ...content, headers: readHeaders() })
  const cookies = Object.entries(jar).filter(([, value]) => value !== '')
  if (cookies.length > 0 && !request.headers.has('cookie'))
    request.headers.set('cookie', cookies.map((pair) => pair.join('=')).join('; '))
  const { method } = request
  const path = url.pathname + url.search
  const headers = Object.fromEntries(request.headers)
  const body = request.body === null ? undefined : new Uint8Array(await request.arrayBuffer())
  const [operation] = system.services.flatMap(
    ({ name }) => findOperationByRoute(system, name, { method, path }) ?? [],
  )
  const target = URL.canParse(pathOrUrl) ? url.host : (operation?.contract ?? programs[0])
  if (target === undefined)
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `no service has the route ${method} ${path}`,
      fix: 'Correct the path, or list the application that serves it in `programs`.',
    })
  const input = parseContent(body, headers)
  const [, type, field] = GRAPHQL.exec(String(Object(input).query)) ?? []
  const route = `${method} ${toRoute(path)}${field === undefined ? '' : ` ${field}`}`
  const isRead = field === undefined ? /^(?:GET|HEAD)$/.test(method) : type !== 'mutation'
  const hasKey =
    (operation?.kind === 'command' && typeof operation.idempotencyKey === 'function') ||
    Object.keys(headers).some((name) => KEY_HEADER.test(name)) ||
    Object.keys(isObject(input) ? input : {}).some((name) => KEY_FIELD.test(toWords(name)))
  const isWebhook =
    webhook ??
    (method === 'POST' &&
      (WEBHOOK_PATH.test(url.pathname) ||
        Object.keys(headers).some((name) => WEBHOOK_HEADER.test(name))))
  return {
    name: operation ? `${operation.contract}.${operation.name}` : route,
    path,
    input,
    isQuery: operation ? operation.kind === 'query' : isRead,
    isIdempotent: hasKey || isWebhook || /^(?:PUT|DELETE)$/.test(method),
    isWebhook,
    send: async (world) => {
      const fresh = typeof given === 'function' && readHeaders()
      return sendHttp(world, target, { method, path, headers: { ...headers, ...fresh }, body })
    },
  }
}

async function sendHttp(
  world: WorkloadContext,
  target: string,
  request: RawRequest & { readonly method: string },
): ReturnType<FlowRequest<Response>['send']> {
  try {
    const response = await world.request(target, { ...request, deadline: DEADLINE })
    const unwrap = (): Response =>
      toFetchResponse(request.method, { ...response, body: Buffer.from(response.text) })
    const reply = toReply(response)
    // GraphQL reports a failure with status 200.
    const hasFailed =
      reply.kind === 'ok' &&
      isObject(reply.body) &&
      reply.body['data'] === null &&
      Object(reply.body['errors']).length > 0
    return { reply: hasFailed ? { ...reply, kind: 'failed' } : reply, unwrap }
  } catch (cause) {
    if (!isHoldfastError(cause)) throw cause
    const message = `${request.method} ${request.path} got no response from '${target}': ${cause.detail}`
    return { reply: NO_REPLY, unwrap: throwing(new TypeError(message, { cause })) }
  }
}

type AnyOutcome =
  | { readonly kind: 'ok'; readonly value: unknown }
  | { readonly kind: 'refused'; readonly refusal: { code: string; data: unknown } }
  | { readonly kind: 'failed' | 'unknown'; readonly error: HoldfastError }

function createClient<C extends Contract>(
  host: FlowHost,
  contract: C,
  settings: object,
): Client<C> {
  const callers = Object.values(contract['~contract'].operations).map((operation) => {
    const name = `${operation.contract}.${operation.name}`
    const rule = operation.kind === 'command' ? operation.idempotencyKey : undefined
    const outcome = async (input: unknown, given?: object): Promise<AnyOutcome> => {
      const options = {
        ...(rule === 'from-caller' && { idempotencyKey: crypto.randomUUID() }),
        ...given,
      }
      return host.send({
        name,
        input,
        isQuery: operation.kind === 'query',
        isIdempotent: rule !== undefined,
        async send(world) {
          const client: object = world.client<Contract>(contract, settings)
          const result: AnyOutcome = await Reflect.get(client, operation.name).outcome(
            input,
            options,
          )
          return { reply: toCallReply(result), unwrap: () => result }
        },
      })
    }
    const call = async (input: unknown, options?: object): Promise<unknown> => {
      const result = await outcome(input, options)
      if (result.kind === 'ok') return result.value
      throw result.kind === 'refused'
        ? new Refused(name, result.refusal.code, result.refusal.data)
        : result.error
    }
    return [operation.name, Object.assign(call, { outcome })]
  })
  // The names come from the contract, and each caller passes its arguments on unchanged.
  return Object.fromEntries(callers) as Client<C>
}

function toCallReply(outcome: AnyOutcome): Reply {
  if (outcome.kind === 'ok') return { kind: 'ok', status: 200, body: outcome.value }
  if (outcome.kind === 'refused') return { kind: 'refused', status: 422, body: outcome.refusal }
  return toErrorReply(outcome.error)
}

function toErrorReply(error: HoldfastError): Reply {
  const { code, detail } = error
  const { status } = catalog[code]
  return { kind: status < 500 ? 'refused' : 'failed', status, body: { code, detail } }
}

function createVerbs<Name extends 'jobs' | 'workflows'>(
  host: FlowHost,
  client: Name,
): WorkloadContext[Name] {
  const get =
    (_: object, verb: string) =>
    async (...args: unknown[]): Promise<unknown> =>
      host.send(toDirectRequest(verb, args, (world) => Object(world[client])[verb](...args)))
  // Each verb passes its arguments on unchanged.
  return new Proxy({}, { get }) as WorkloadContext[Name]
}

function toDirectRequest(
  verb: string,
  [declaration, ...input]: readonly unknown[],
  call: (world: WorkloadContext) => unknown,
): FlowRequest {
  return {
    name: `${verb} ${Object(declaration).name}`,
    input,
    isQuery: /^(?:get|list|count|wait|result|read)/.test(verb),
    isIdempotent: false,
    isDirect: true,
    async send(world) {
      try {
        const body = await call(world)
        return { reply: { kind: 'ok', status: 200, body }, unwrap: () => body }
      } catch (error) {
        if (!isHoldfastError(error)) throw error
        return { reply: toErrorReply(error), unwrap: throwing(error) }
      }
    },
  }
}

function throwing(error: unknown): () => never {
  return () => {
    throw error
  }
}
