/**
 * Builds the public requests and the event deliveries that a test sends.
 */
import type { NamedOperation } from 'holdfast'
import {
  assertKnownOptions,
  encodePrincipal,
  type Event,
  EVENT_MEDIA_TYPE,
  EVENTS_PATH,
  HoldfastError,
  type IncomingRequest,
  prepareEvent,
  type Service,
  toDate,
  writeEnvelope,
} from 'holdfast/internal'
import type { WorkloadContext } from '../sim/index.ts'
import type { DeliverOptions, TestRequest } from './test-system.ts'

/** Converts the arguments of `TestSystem.fetch` to the request that the public port would receive. */
export async function toIncomingRequest(
  path: string,
  options: TestRequest,
): Promise<IncomingRequest> {
  assertKnownOptions('fetch', options, ['method', 'headers', 'body', 'json'])
  const { json, ...init } = options
  if (!path.startsWith('/')) throw new TypeError(`the path must start with '/'; got '${path}'`)
  if (json !== undefined && init.body !== undefined)
    throw new TypeError('pass either `json` or `body`, not both')
  const content = json === undefined ? {} : { body: JSON.stringify(json) }
  const request = new Request(`http://localhost${path}`, { ...init, ...content })
  const headers = Object.fromEntries(request.headers)
  if (json !== undefined && !new Headers(init.headers).has('content-type'))
    headers['content-type'] = 'application/json'
  const body = new Uint8Array(await request.arrayBuffer())
  const { pathname, search, host } = new URL(request.url)
  return {
    method: request.method,
    path: pathname + search,
    headers: { host, ...headers },
    signal: request.signal,
    remoteAddress: '127.0.0.1',
    readBody: async (bytesMax) => {
      if (body.length <= bytesMax) return body
      const detail = `the body has more than ${bytesMax} bytes`
      throw new HoldfastError('HF_BODY_TOO_LARGE', { detail })
    },
  }
}

/** An event to deliver. */
export interface Delivery extends DeliverOptions {
  readonly event: NamedOperation<Event>
  readonly payload: unknown
  readonly atMs: number
}

/** Pushes an event to its subscribers among `services`, with the identity of its producer. */
export async function deliverEvent(
  context: WorkloadContext,
  services: readonly Service[],
  { event, payload, atMs, ...options }: Delivery,
): Promise<void> {
  assertKnownOptions('deliver', options, ['id', 'principal', 'to'])
  const randomId = Array.from({ length: 32 }, () => context.random.integer(16).toString(16)).join(
    '',
  )
  const { id = randomId, principal, to } = options
  const type = `${event.contract}.${event.name}`
  const subscribers = services.filter(
    ({ name, subscriptions }) =>
      (to ?? name) === name &&
      subscriptions.some((each) => `${each.event.contract}.${each.event.name}` === type),
  )
  if (subscribers.length === 0)
    throw new Error(
      `no running service${to === undefined ? '' : ` named '${to}'`} subscribes to ${type}`,
    )
  const prepared = await prepareEvent(event, payload)
  const message = {
    id,
    event: type,
    key: prepared.key,
    payload: prepared.payload,
    version: event.version,
    time: toDate(atMs).toISOString(),
    traceparent: `00-${randomId}-0000000000000001-01`,
    attempt: 1,
    ...(principal === undefined ? {} : { principal: encodePrincipal(principal) }),
  }
  for (const { name } of subscribers) {
    const { status, text } = await context.request(name, {
      method: 'POST',
      path: EVENTS_PATH,
      caller: event.contract,
      headers: { 'content-type': EVENT_MEDIA_TYPE },
      body: writeEnvelope({ ...message, edge: `${event.contract}>${name}` }, event.contract),
    })
    if (status >= 300) throw new Error(`'${name}' rejected ${type} with status ${status}: ${text}`)
  }
}
