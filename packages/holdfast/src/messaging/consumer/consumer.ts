/**
 * The consumer's end of an event edge: receives one or more events of one edge, runs their handlers, and
 * acknowledges the delivery.
 *
 * Invariants:
 *   C1. 204 is answered only once the effect is committed, now or by an earlier delivery.
 *   C2. The effect is committed once per message and edge, while the inbox row is kept.
 *   C3. `ask` holds no transaction and is skipped where the message was consumed before.
 *   C4. Each handler invocation has its own transaction. If one fails, the delivery fails, although other
 *       events in it may be committed. The sender then delivers them one at a time, and C2 drops the duplicates.
 *   C5. Whatever the handler throws rolls everything back and is answered as HF_HANDLER_FAILED, as what the
 *       database said (HF_DB_*), or as HF_NEIGHBOUR_DOWN: what a neighbour said to `ask` must not be taken
 *       for what this service says about itself.
 *   C6. It is answered when its sender waits no longer, whatever still hangs: each that hung would else take
 *       one of the service's places until there is none.
 */
import { Deadline, hybridOf, writeStamp } from '../../time/index.ts'
import { assert, catalogue, HoldfastError, isHoldfastError } from '../../errors/index.ts'
import { describeIssues, type SqlExecutor, type Subscription } from '../../model/index.ts'
import {
  childTrace,
  inContext,
  parseTraceparent,
  type Trace,
  type WorkContext,
} from '../../telemetry/index.ts'
import { type Claim, onceForEvents, repliedBefore } from '../../execution/index.ts'
import { failureBehind } from '../../db/index.ts'
import { type IncomingRequest, type WireResponse, withDeadline } from '../../world/index.ts'
import {
  type Calls,
  calls,
  problemReply,
  header,
  readDeadlineMs,
  askContext,
  EVENTS_PATH,
} from '../../rpc/index.ts'
import { validate } from '../../serialization/index.ts'
import type { Site } from '../../context/index.ts'
import { type Emission, emitter } from '../../outbox/index.ts'
import {
  CLOUD_EVENT,
  CLOUD_EVENTS,
  type Envelope,
  readBinary,
  readEnvelope,
  readEnvelopes,
} from '../envelope/envelope.ts'
import { heed } from '../envelope/retention.ts'
import { isBinaryMode } from '../envelope/binary-mode.ts'
import { runInKeyOrder } from './key-order.ts'
import { presentPayload } from '../envelope/upcast.ts'

/** Larger events belong into a store, with a reference in the event. */
const BODY_BYTES_MAX = 1_048_576

/** Tells the sender that it delivered twice. */
const DUPLICATE = 'holdfast-duplicate'

/** A delivery that was accepted. */
interface Reception {
  readonly site: Site
  readonly deadline: Deadline
  readonly signal: AbortSignal
  readonly neighbours: Calls
}

/** One message of it, on its way through its handler. */
interface Arrival {
  readonly envelope: Envelope
  readonly subscription: Subscription
  /** The payload, as the subscriber's schema reads it. */
  readonly event: unknown
  readonly context: WorkContext
}

/** Answers one delivery. Never rejects. */
export async function receive(
  site: Site,
  request: IncomingRequest,
  neighbours: Calls = calls(site),
): Promise<WireResponse> {
  const { clock, random } = site.world
  const trace = childTrace(random, parseTraceparent(request.headers[header.traceparent]))
  let work = EVENTS_PATH
  try {
    const deadline = Deadline.in(clock, readDeadlineMs(request.headers))
    const reception = { site, deadline, signal: request.signal, neighbours }
    const envelopes = withoutRepeats(await read(reception, request))
    if (envelopes[0] !== undefined) work = workOf(site, envelopes[0])
    const traceOf = ({ traceparent }: Envelope): Trace =>
      envelopes.length === 1 ? trace : childTrace(random, parseTraceparent(traceparent))
    const arrivals = await Promise.all(
      envelopes.map((each) => arrivalOf(reception, each, traceOf(each))),
    )
    let duplicates = 0
    await runInKeyOrder(arrivals, async (group) => {
      const count = await consumed(reception, group)
      duplicates += count
    })
    return acknowledgement(duplicates === arrivals.length)
  } catch (error) {
    return refusal(site, error, { work, trace })
  }
}

async function arrivalOf(
  { site, deadline }: Reception,
  envelope: Envelope,
  trace: Trace,
): Promise<Arrival> {
  const subscription = subscriptionOf(site, envelope)
  heed(site, envelope)
  const event = await validated(envelope, subscription)
  return {
    envelope,
    subscription,
    event,
    context: { trace, deadline, work: workOf(site, envelope) },
  }
}

/** Runs one handler invocation, reports its events to telemetry, and returns how many were duplicates. */
async function consumed(reception: Reception, arrivals: readonly Arrival[]): Promise<number> {
  const { site } = reception
  const startedMs = site.world.clock.monotonicMs()
  const fresh = await consume(reception, arrivals)
  for (const { envelope, context } of arrivals) {
    site.observe({
      fact: 'consumed',
      service: site.service.name,
      edge: envelope.edge,
      event: envelope.event,
      id: envelope.id,
      duplicate: !fresh.has(envelope.id),
      tookMs: site.world.clock.monotonicMs() - startedMs,
      traceId: context.trace.traceId,
    })
  }
  return arrivals.filter(({ envelope }) => !fresh.has(envelope.id)).length
}

async function read(reception: Reception, request: IncomingRequest): Promise<readonly Envelope[]> {
  const body = (): Uint8Array | Promise<Uint8Array> => {
    const bytes = request.readBody(BODY_BYTES_MAX)
    return bytes instanceof Promise ? inTime(reception, bytes, 'its events were there') : bytes
  }
  if (isBinaryMode(request.headers)) return [readBinary(request.headers, await body())]
  const type = request.headers[header.contentType] ?? 'absent'
  const kind = type.split(';', 1)[0]?.trim().toLowerCase()
  if (kind === CLOUD_EVENT) return [readEnvelope(await body())]
  if (kind === CLOUD_EVENTS) return readEnvelopes(await body())
  throw new HoldfastError('HF_REQUEST_MALFORMED', {
    detail: `the content type is ${type.slice(0, 80)}, not ${CLOUD_EVENT} or ${CLOUD_EVENTS}`,
    fix: `Send one CloudEvent 1.0 with \`content-type: ${CLOUD_EVENT}\`.`,
  })
}

/** Keeps the first event with each ID, so that a batch handler never sees an event twice. */
function withoutRepeats(envelopes: readonly Envelope[]): readonly Envelope[] {
  const ids = new Set<string>()
  return envelopes.filter(({ id }) => !ids.has(id) && ids.add(id))
}

/** @throws HF_EVENT_UNKNOWN (effect none) if the edge does not lead here or carries no such event. */
function subscriptionOf(site: Site, { edge, event }: Envelope): Subscription {
  const known = site.system.eventEdges.find(
    ({ name, target }) => name === edge && target === site.service.name,
  )
  const found = site.service.subscriptions.find(
    (each) => `${each.event.contract}.${each.event.name}` === event,
  )
  if (known !== undefined && found?.event.contract === known.source) return found
  throw new HoldfastError('HF_EVENT_UNKNOWN', {
    detail: `${site.service.name} has no subscription to ${event} over ${edge}`,
  })
}

/** The ids of those that had not been consumed before. */
async function consume(
  reception: Reception,
  arrivals: readonly Arrival[],
): Promise<ReadonlySet<string>> {
  const { site, deadline } = reception
  const [first] = arrivals
  assert(first !== undefined, 'a delivery holds at least one message')
  const scope = `event:${first.envelope.edge}`
  const { ask } = first.subscription.handler
  const claim = { scope, id: first.envelope.id }
  if (ask !== undefined && (await repliedBefore(site, claim, deadline.remainingMs())))
    return new Set()
  const asked = await inContext(first.context, () => askFirst(reception, first, claim))
  if (deadline.hasPassed()) throw tooLate(first.envelope)
  const ids = arrivals.map(({ envelope }) => envelope.id)
  return onceForEvents(site, { scope, ids, timeoutMs: deadline.remainingMs() }, (tx, newIds) => {
    const fresh = arrivals.filter(({ envelope }) => newIds.has(envelope.id))
    return run(site, tx, fresh, asked)
  })
}

/** Calls the handler once: with the only event, or with all of them for a batch subscription. */
async function run(
  site: Site,
  tx: SqlExecutor,
  arrivals: readonly Arrival[],
  asked: unknown,
): Promise<readonly Emission[]> {
  const [first] = arrivals
  assert(first !== undefined, 'a handler runs for at least one event')
  const { handler, maxBatchSize } = first.subscription
  const events = arrivals.map(({ event, envelope: { id, stamp } }) => ({
    event,
    id,
    stamp: stamp ?? writeStamp(hybridOf(site.world.clock).tick()),
  }))
  const received = maxBatchSize === undefined ? { ...events[0], asked } : { events }
  return inContext(first.context, async () => {
    const emitted = emitter(site.service.contract)
    // The handler was declared for this event's payload, this contract and this database.
    await handler.run({ tx: site.service.db.over(tx), emit: emitted.emit, ...received } as never)
    return emitted.collect()
  })
}

async function validated(envelope: Envelope, { event: declared }: Subscription): Promise<unknown> {
  const { event } = envelope
  const verdict = await present(envelope, declared)
  if (verdict.issues === undefined) return verdict.value
  throw new HoldfastError('HF_EVENT_INVALID', {
    detail: `${event}: ${describeIssues(verdict.issues)}`,
  })
}

/** What the schema says. An upcaster that throws cannot read the event: no handler has failed. */
async function present(
  envelope: Envelope,
  declared: Subscription['event'],
): Promise<Awaited<ReturnType<typeof validate>>> {
  try {
    return await validate(declared.payload, presentPayload(envelope, declared))
  } catch (cause) {
    if (isHoldfastError(cause)) throw cause
    const kind = cause instanceof Error ? cause.name : typeof cause
    throw new HoldfastError('HF_EVENT_INVALID', {
      detail: `${envelope.event}: its upcaster threw ${kind}`,
      cause,
    })
  }
}

/** What the neighbours said, before the transaction; their failures are this handler's failure. */
async function askFirst(
  reception: Reception,
  { envelope, subscription, event }: Arrival,
  claim: Claim,
): Promise<unknown> {
  const { site, deadline, neighbours } = reception
  const { ask } = subscription.handler
  if (ask === undefined) return undefined
  const timed = withDeadline(
    site.world.timers,
    deadline.remainingMs(),
    () => tooLate(envelope),
    reception.signal,
  )
  try {
    // The handler was declared for this event's payload.
    const call = neighbours.within(timed, undefined, claim)
    const asked = ask(askContext(event, call, timed) as never)
    return await inTime(reception, asked, `its neighbours were asked about ${envelope.event}`)
  } catch (cause) {
    throw isNeighbourDown(cause) ? neighbourDown(cause) : handlerFailed(cause)
  } finally {
    timed.release()
  }
}

/** True if a neighbour was away, too slow, or not able: that says nothing about the message. */
function isNeighbourDown(cause: unknown): cause is HoldfastError {
  if (!isHoldfastError(cause)) return false
  const { status } = catalogue[cause.code]
  return status === 503 || status === 504 || cause.code === 'HF_CALL_LOST'
}

function neighbourDown(cause: HoldfastError): HoldfastError {
  const { retryAfterMs, message, effect } = cause
  return new HoldfastError('HF_NEIGHBOUR_DOWN', {
    detail: message,
    effect,
    cause,
    ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
  })
}

/** Waits for the work for as long as the sender waits. */
async function inTime<T>(
  { site, deadline }: Reception,
  work: Promise<T> | T,
  what: string,
): Promise<T> {
  const { promise: late, reject } = Promise.withResolvers<never>()
  const detail = `the sender's deadline passed before ${what}`
  const cancel = site.world.timers.after(deadline.remainingMs(), () =>
    reject(new HoldfastError('HF_DEADLINE_EXHAUSTED', { detail })),
  )
  try {
    return await Promise.race([late, work])
  } finally {
    cancel()
  }
}

function tooLate({ edge, event }: Envelope): HoldfastError {
  return new HoldfastError('HF_DEADLINE_EXHAUSTED', {
    edge,
    detail: `the sender's deadline passed before ${event} could be written down`,
  })
}

function handlerFailed(cause: unknown): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', {
    detail: cause instanceof Error ? cause.name : `it threw a ${typeof cause}`,
    cause,
  })
}

function acknowledgement(isDuplicate: boolean): WireResponse {
  const headers = isDuplicate ? { [DUPLICATE]: 'true' } : {}
  return { status: 204, headers, body: new Uint8Array() }
}

/** The answer to a delivery that failed; what is this service's own fault is stated, too. */
function refusal(
  site: Site,
  error: unknown,
  { work, trace }: { readonly work: string; readonly trace: Trace },
): WireResponse {
  const failure = isHoldfastError(error) ? error : (failureBehind(error) ?? handlerFailed(error))
  if (catalogue[failure.code].status >= 500) {
    site.observe({
      fact: 'failed',
      service: site.service.name,
      work,
      code: failure.code,
      error,
      traceId: trace.traceId,
    })
  }
  const { status, headers, body } = problemReply(failure, trace.traceId, { kind: kindOf(failure) })
  return { status, headers, body }
}

/** What an operator can tell one cause from another by: the class of what was thrown, or an SQLSTATE. */
function kindOf({ code, detail, particulars }: HoldfastError): string | undefined {
  const sqlState: unknown = Reflect.get(Object(particulars), 'sqlState')
  const kind = code === 'HF_HANDLER_FAILED' ? detail : sqlState
  // A class has a name that somebody wrote into the code; whatever else stands there stays here.
  return typeof kind === 'string' && /^\w{1,64}$/.test(kind) ? kind : undefined
}

/** `inventory<orders.placed`. */
function workOf({ service }: Site, { event }: Envelope): string {
  return `${service.name}<${event}`
}
