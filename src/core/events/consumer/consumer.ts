/**
 * The consumer's end of an event edge: receives one or more events of one edge, runs their
 * handlers, and answers for each event.
 *
 * Invariants:
 *   done-means-committed: An event is answered as done only after its effect has been committed, by this delivery or an
 *     earlier one.
 *   event-takes-effect-once: The effect is committed once per message and edge, while the inbox row is retained.
 *   consumed-events-skip-prepare: `prepare` runs outside any transaction and is skipped if the message was already
 *     consumed. Neither does a handler start for it, unless two deliveries race (`EventClaims`).
 *   handler-failure-affects-one-key: Each handler invocation has its own transaction. A failure stops only the later
 *     events with its key. The events of a failed batch handler run again one by one.
 *   handler-errors-roll-back: Any error from the handler rolls back its transaction and is reported as
 *     HF_HANDLER_FAILED, a database error (HF_DB_*) or HF_DEPENDENCY_UNAVAILABLE. An error that a dependency returned
 *     to `prepare` is never passed on as this service's own. `fail` and `retryAfter` roll back too.
 *   consumer-responds-by-the-deadline: The consumer responds at the sender's deadline even if work is still pending.
 *     Otherwise, hung deliveries would eventually occupy all of the service's concurrency slots. A sender can ask for
 *     an earlier response. Running handlers then continue until the deadline.
 *   whole-delivery-is-authorized-first: No event of a delivery is processed unless the caller may deliver all of them.
 *   event-wait-is-bounded: An event waits for its turn for at most half of the sender's deadline. Its handler's time
 *     begins after that.
 *   prepare-leaves-time-to-commit: A prepare phase that ends in time leaves `AFTER_PREPARE_MS_MIN` to the transaction,
 *     within the sender's deadline. With less, an ordinary wait for a connection would fail the event and repeat its
 *     calls.
 */
import { toResultKind } from '../delivery/failures.ts'
import { classifyError, unwrapError } from '../../queue/classify-error.ts'
import { Endings } from '../../queue/endings.ts'
import { Deadline } from '../../base/time/deadline.ts'
import { formatHlc, getHybridClock } from '../../base/time/hlc.ts'
import { withTimeout } from '../../base/async/with-timeout.ts'
import { assert } from '../../base/errors/assert.ts'
import { HoldfastError, isHoldfastError } from '../../base/errors/error.ts'
import { isError } from '../../base/errors/is-error.ts'
import { receivePrincipal } from '../../runtime/principal.ts'
import { AFTER_PREPARE_MS_MIN, DELIVERY_MS_MAX } from '../../model/limits.ts'
import { describeIssues } from '../../model/schema.ts'
import { isOnEdge } from '../../model/event-edge.ts'
import type { Principal } from '../../model/principal.ts'
import type { Subscription } from '../../model/subscription.ts'
import { accountNameOf, runInContext } from '../../telemetry/context.ts'
import { childTrace, parseTraceparent, type Trace } from '../../telemetry/trace-context.ts'
import { createLogger } from '../../telemetry/logger.ts'
import { type Claim, findUnclaimed } from '../../transaction/inbox.ts'
import {
  executeEventHandler,
  findStoredResponse,
} from '../../transaction/idempotent-transaction.ts'
import { openHandlerScope } from '../../transaction/handler-scope.ts'
import { awaitQueries } from '../../transaction/own-client.ts'
import { copyForAttempt } from '../../transaction/copy-for-attempt.ts'
import { inProgressError } from '../../transaction/key-wait.ts'
import type { Transaction } from '../../db/database.ts'
import { devHooks } from '../../base/world/dev-hooks.ts'
import type { IncomingRequest, WireResponse } from '../../base/world/network.ts'
import { uuid } from '../../base/world/random.ts'
import { withDeadline } from '../../base/world/wait.ts'
import { inRootContext, runAround } from '../../runtime/attempt-scope.ts'
import type { Calls } from '../../runtime/calls.ts'
import { createPrepareContext } from '../../transaction/prepare-context.ts'
import { EVENTS_PATH, header, readDeadlineMs } from '../../http/headers.ts'
import { publicClientId } from '../../http/public-client.ts'
import { validate } from '../../model/serialization/validate.ts'
import type { PendingEvent } from '../../runtime/pending-event.ts'
import { placementOf, type Runtime } from '../../runtime/runtime.ts'
import {
  EVENT_MEDIA_TYPE,
  BATCH_MEDIA_TYPE,
  type Envelope,
  readBinary,
  readEnvelope,
  readEnvelopes,
} from '../envelope/envelope.ts'
import { checkEventAge } from '../envelope/retention.ts'
import { isBinaryMode } from '../envelope/binary-mode.ts'
import { INSTANCE_HEADER, readWaitMs } from '../envelope/results.ts'
import {
  createHandlerError,
  DeliveryResults,
  type ErrorContext,
  rejectDelivery,
  TIMEOUT_ADVICE,
  toFailure,
} from './delivery-results.ts'
import { HandlerSlots } from './handler-slots.ts'
import { runInKeyOrder } from './key-order.ts'
import { startProcessSpans, type TracedEvent } from './process-span.ts'
import { upcastPayload } from '../envelope/upcast.ts'
import { runWithinOverrides } from './overrides.ts'
import { isOverridden } from '../../runtime/active-overrides.ts'
import type { PlacedKey } from '../../runtime/placement.ts'
import { isTrustedProducer } from '../../runtime/work.ts'
import { quoteOwner } from '../../model/worker-name.ts'

/** Larger data should be stored elsewhere, with a reference in the event. */
const BODY_BYTES_MAX = 1_048_576

/** The state of one accepted delivery. */
interface DeliveryContext {
  readonly runtime: Runtime
  readonly deadline: Deadline
  readonly signal: AbortSignal
  readonly instance: () => Instance
  readonly calls: Calls
  readonly topics: TopicReader | undefined
  /** True if the sender has other events that wait for the response. */
  readonly isInBatch: boolean
  readonly results: DeliveryResults
  /** The IDs that were not in the inbox when the delivery arrived, and that no handler has started with. */
  unclaimed?: Set<string>
}

/** A validated event of a delivery, ready for its handler. */
interface ReceivedEvent extends TracedEvent {
  /** The envelope as it was sent. `envelope` has the ID by which it is deduplicated. */
  readonly sent: Envelope
  readonly subscription: Subscription
  /**
   * The event is new if none of these is in the inbox. A topic's message has its position besides its
   * message ID, so releases that disagree about the latter still recognize each other's work.
   */
  readonly ids: readonly string[]
  /** The payload as parsed by the subscriber's schema. */
  readonly event: unknown
  readonly context: ErrorContext
  /** Present in a sharded service. */
  readonly placement: PlacedKey | undefined
}

/** Reads the messages of a topic that another program writes. `extensions/brokers` implements it. */
export interface TopicReader {
  /** Returns the event in a message, or `undefined` at once if `sent` is an ordinary event. */
  decode(
    sent: Envelope,
    subscription: Subscription,
  ): Promise<{ readonly envelope: Envelope; readonly event: unknown }> | undefined
  /** Runs the function `principal` of a subscription. */
  derivePrincipal(
    subscription: Subscription,
    event: unknown,
    deadline: Deadline,
  ): Promise<Principal | undefined>
}

/** What the receiver of a delivery decides. */
export interface ReceiveOptions {
  /** Throws unless the sender may deliver all of these events. @defaultValue it may */
  readonly assertMayDeliver?: (request: IncomingRequest, sent: readonly Envelope[]) => void
  /** Receives work that outlasts the response. */
  readonly onUnfinished?: (work: Promise<void>) => void
  /** @defaultValue there are no topics */
  readonly topics?: TopicReader
}

/** The consumer of one worker. All deliveries to it share the slots of their subscriptions. */
export class Consumer {
  readonly #runtime: Runtime
  readonly #calls: Calls
  #instance: Instance | undefined

  constructor(runtime: Runtime, calls: Calls) {
    this.#runtime = runtime
    this.#calls = calls
  }

  /** Handles one delivery and returns its response. It never rejects. */
  async receive(
    request: IncomingRequest,
    { assertMayDeliver, onUnfinished, topics }: ReceiveOptions = {},
  ): Promise<WireResponse> {
    const runtime = this.#runtime
    const { clock, random, timers } = runtime.world
    const parent = parseTraceparent(request.headers[header.traceparent])
    const trace = childTrace(random, parent)
    try {
      const deadline = Deadline.in(clock, readDeadlineMs(request.headers))
      const waitMs = readWaitMs(request.headers)
      const results = new DeliveryResults(runtime, request.headers[header.attempt])
      const delivery = {
        runtime,
        instance: this.#getInstance,
        deadline,
        signal: request.signal,
        calls: this.#calls,
        topics,
        isInBatch: waitMs !== undefined,
        results,
      }
      const sent = await readRequest(delivery, request)
      assertMayDeliver?.(request, sent)
      const envelopes = deduplicate(sent, ({ id }) => id)
      const work = handleAll(
        delivery,
        envelopes,
        envelopes.length === 1 ? { trace, parent } : undefined,
      )
      await new Promise<void>((resolve, reject) => {
        const respondEarly = (): void => resolve(onUnfinished?.(work))
        const cancel = waitMs === undefined ? undefined : timers.after(waitMs, respondEarly)
        work.finally(cancel).then(resolve, reject)
      })
      const response = results.respond(envelopes, trace.traceId)
      return {
        ...response,
        headers: { ...response.headers, [INSTANCE_HEADER]: this.#getInstance().id },
      }
    } catch (error) {
      return rejectDelivery(runtime, error, { operation: EVENTS_PATH, trace, deadline: undefined })
    }
  }

  readonly #getInstance = (): Instance => {
    const { random, clock } = this.#runtime.world
    return (this.#instance ??= { id: uuid(random, clock.wallMs()), slots: new Map() })
  }
}

/** What the deliveries to one consumer share. Senders tell instances apart by `id`. */
interface Instance {
  readonly id: string
  readonly slots: Map<Subscription, HandlerSlots>
}

/** Records a result for each event that it starts. `own` is the trace of a request with one event. */
async function handleAll(
  delivery: DeliveryContext,
  envelopes: readonly Envelope[],
  own: { readonly trace: Trace; readonly parent: Trace | undefined } | undefined,
): Promise<void> {
  const { runtime, results } = delivery
  const parsed = await Promise.all(
    envelopes.map(async (sent) => {
      const trace =
        own?.trace ?? childTrace(runtime.world.random, parseTraceparent(sent.traceparent))
      try {
        return await parseReceivedEvent(delivery, sent, trace, own?.parent)
      } catch (error) {
        const operation = operationNameOf(runtime, sent)
        return results.fail(sent, error, { operation, trace, deadline: undefined })
      }
    }),
  )
  const stoppedKeys = new Set<string>()
  const events = envelopes.flatMap(({ key }, index) => {
    const event = parsed[index]
    // No inbox row would keep a second delivery out while a prepare phase outlasts the response.
    const mayRun =
      event !== undefined && !(delivery.isInBatch && event.subscription.handler.prepare)
    if (!mayRun && key !== '') stoppedKeys.add(key)
    return mayRun && !stoppedKeys.has(key) ? [event] : []
  })
  // One lookup saves each transaction a round trip. With shards, each bucket would need its own.
  const single = events.filter(({ subscription }) => subscription.maxBatchSize === undefined)
  if (single[0] !== undefined && single.length > 1 && !placementOf(runtime).isSharded)
    delivery.unclaimed = await awaitUntilDeadline(
      delivery,
      findUnclaimed(
        runtime.database,
        `event:${single[0].sent.edge}`,
        single.flatMap(({ ids }) => ids),
      ),
      'the inbox was read',
    )
  const limits = [...new Set(events.map(({ subscription }) => subscription))].map(
    (each) => slotsOf(delivery, each).concurrency,
  )
  await runInKeyOrder(
    events,
    limits.reduce((sum, each) => sum + each, 0),
    (group) => invoke(delivery, group),
  )
}

/** Runs one handler invocation, and records its results. It never rejects. */
async function invoke(delivery: DeliveryContext, planned: readonly ReceivedEvent[]): Promise<void> {
  const { results } = delivery
  const group = planned.filter(({ sent }) => results.mayStart(sent))
  const [first] = group
  if (first === undefined) return
  const outcome = await inRootContext(delivery.runtime, () =>
    attemptGroup(delivery, first, group, async (onSpan) => {
      if (first.subscription.principal === undefined)
        return consumeAndReport(delivery, group, onSpan)
      // `around` is called again, now that the tenant is known.
      const derived = await withDerivedPrincipal(delivery, first)
      await attemptGroup(delivery, derived, [derived], (onOwnSpan) =>
        consumeAndReport(delivery, [derived], onOwnSpan),
      )
    }),
  )
  if (outcome === 'ended') return
  for (const { sent } of group) results.record(sent, undefined)
  for (const each of group) await invoke(delivery, [each])
}

/** Runs `work` inside `around`, and records its error. Returns `'split'` if the events have to run again one by one. */
function attemptGroup(
  { runtime, results }: DeliveryContext,
  first: ReceivedEvent,
  group: readonly ReceivedEvent[],
  work: (onSpan: (context: ErrorContext) => void) => Promise<void>,
): Promise<'ended' | 'split'> {
  let { context } = first
  const attempt = async (refusal?: HoldfastError): Promise<'ended' | 'split'> => {
    try {
      if (refusal !== undefined) throw refusal
      await work((own) => (context = own))
    } catch (error) {
      // An override for one account must not turn away the events of the others.
      const accounts = new Set(group.map((each) => each.context.background?.account))
      const mayConcernOne =
        toResultKind(toFailure(error)) === 'failed' || (accounts.size > 1 && isOverridden(error))
      if (group.length > 1 && mayConcernOne) return 'split'
      for (const { sent, context: own } of group) {
        const tenant = own.principal?.tenant ?? own.tenant
        if (results.mayStart(sent) || sent === first.sent)
          results.fail(sent, error, { ...context, principal: undefined, tenant })
        else results.record(sent, undefined)
        results.stopKey(sent)
      }
    }
    return 'ended'
  }
  if (runtime.attemptScope?.around === undefined) return attempt()
  const actor = actorOf(first)
  const tenant = actor.principal?.tenant ?? actor.tenant
  return runInContext({ ...context, principal: undefined, tenant }, () =>
    runAround(runtime, results.describeAttempt(first.sent, tenant), attempt),
  )
}

async function parseReceivedEvent(
  delivery: DeliveryContext,
  sent: Envelope,
  trace: Trace,
  parent: Trace | undefined,
): Promise<ReceivedEvent> {
  const { runtime, deadline } = delivery
  const subscription = findSubscription(runtime, sent)
  checkEventAge(runtime, sent)
  const decoding = delivery.topics?.decode(sent, subscription)
  const { envelope, event } = decoding
    ? await awaitUntilDeadline(delivery, decoding, 'the message was decoded')
    : { envelope: sent, event: await validatePayload(sent, subscription) }
  const operation = operationNameOf(runtime, envelope)
  // A payload can contain bad input from a public client, which must not open a circuit breaker for
  // everyone. Breakers therefore count each subscription as one public client. Counting each event
  // or ordering key as a client would not help, because one client can create any number of them.
  const client = { id: publicClientId(operation), hasShortDeadline: false }
  const principal =
    envelope.principal === undefined
      ? undefined
      : await validatePrincipal(runtime, envelope, subscription)
  const { concurrency } = subscription
  // An external producer cannot act for a tenant.
  const isTrusted =
    envelope.tenant !== undefined && isTrustedProducer(runtime.work, subscription.event.contract)
  const tenant = isTrusted ? envelope.tenant : undefined
  const account = accountNameOf(principal) ?? tenant
  const background = { kind: 'events', account, concurrency } as const
  return {
    placement:
      subscription.principal === undefined
        ? placementOf(runtime).placeEvent(subscription, { event, principal }, envelope.event)
        : undefined,
    sent,
    envelope,
    ids: envelope.id === sent.id ? [sent.id] : [sent.id, envelope.id],
    subscription,
    event,
    parent,
    context: {
      trace,
      deadline,
      client,
      principal,
      tenant,
      operation,
      background,
      caller: subscription.event.contract,
      // The work that a batch starts belongs to none of its events.
      origins: subscription.maxBatchSize === undefined ? envelope.origins : undefined,
    },
  }
}

/** Runs when it is the event's turn, because an earlier event with its key can change the result. */
async function withDerivedPrincipal(
  delivery: DeliveryContext,
  received: ReceivedEvent,
): Promise<ReceivedEvent> {
  const { runtime, deadline } = delivery
  const { subscription, event, envelope, context } = received
  const { shardBy, concurrency } = subscription
  try {
    const principal = await delivery.topics?.derivePrincipal(subscription, event, deadline)
    const background = { kind: 'events', account: accountNameOf(principal), concurrency } as const
    const placement = placementOf(runtime).placeEvent(
      subscription,
      { event, principal },
      envelope.event,
    )
    return { ...received, placement, context: { ...context, principal, background } }
  } catch (error) {
    // A duplicate needs no principal, and its first delivery may have deleted the rows of the lookup.
    const claim = { scope: `event:${envelope.edge}`, id: envelope.id }
    if (shardBy === undefined && (await findStoredResponse(runtime, claim, deadline.remainingMs())))
      return received
    throw error
  }
}

/** Returns the event's principal, if it has one and this service's contract declares one. */
async function validatePrincipal(
  { work }: Runtime,
  { event, principal }: Envelope,
  { event: { contract: producer } }: Subscription,
): Promise<Principal | undefined> {
  const schema = work.events['~contract'].principal
  if (schema === undefined || principal === undefined) return undefined
  if (!isTrustedProducer(work, producer)) {
    throw new HoldfastError('HF_EVENT_INVALID', {
      detail: `${event}: it has a principal, but an external producer cannot act for a user`,
      fix: 'Send the event without the attribute `holdfastprincipal`.',
    })
  }
  const parsed = await receivePrincipal(schema, principal)
  if ('principal' in parsed) return parsed.principal
  throw new HoldfastError('HF_EVENT_INVALID', {
    detail: `${event}: its principal is invalid: ${parsed.problem}`,
  })
}

/** Runs one handler invocation once it has a slot, and reports its events. `onSpan` receives the context for its errors. */
async function consumeAndReport(
  delivery: DeliveryContext,
  group: readonly ReceivedEvent[],
  onSpan: (context: ErrorContext) => void,
): Promise<void> {
  const { runtime, results } = delivery
  const startedMs = runtime.world.clock.monotonicMs()
  const spans = startProcessSpans(runtime.tracer, group)
  const receivedEvents = group.map((each, index) => {
    const trace = spans[index]
    devHooks.onValues?.(trace, { input: each.event })
    return trace === undefined ? each : { ...each, context: { ...each.context, trace } }
  })
  const [first] = receivedEvents
  assert(first !== undefined, 'a handler must receive at least one event')
  onSpan(first.context)
  let newEvents: ReadonlySet<Envelope> | undefined
  try {
    // Only the prepare phase and the handler act for a user.
    newEvents = await runInContext({ ...first.context, principal: undefined }, () =>
      consumeInTurn(delivery, first, receivedEvents),
    )
  } catch (error) {
    for (const span of spans) span?.end(toFailure(error).code)
    throw error
  }
  if (newEvents === undefined) {
    for (const span of spans) span?.end('HF_OVERLOADED')
    return
  }
  for (const [index, { sent, envelope, context }] of receivedEvents.entries()) {
    const duplicate = !newEvents.has(sent)
    results.record(sent, duplicate ? 'duplicate' : 'done')
    spans[index]?.end(undefined, { 'holdfast.duplicate': duplicate })
    runtime.onTelemetry({
      type: 'event.consumed',
      service: runtime.work.name,
      edge: envelope.edge,
      event: envelope.event,
      id: envelope.id,
      duplicate,
      durationMs: runtime.world.clock.monotonicMs() - startedMs,
      traceId: context.trace.traceId,
    })
  }
}

/** Waits for a slot, and consumes the events unless the delivery has been closed meanwhile (event-wait-is-bounded). */
async function consumeInTurn(
  delivery: DeliveryContext,
  first: ReceivedEvent,
  group: readonly ReceivedEvent[],
): Promise<ReadonlySet<Envelope> | undefined> {
  const { runtime, results } = delivery
  const { clock, timers } = runtime.world
  const startBy = Deadline.in(clock, delivery.deadline.remainingMs() / 2)
  const slots = slotsOf(delivery, first.subscription)
  const ids = group.map(({ sent }) => sent.id)
  const start = async (): Promise<ReadonlySet<Envelope> | undefined> => {
    if (results.isClosed) return undefined
    for (const { sent } of group) results.record(sent, 'running')
    return slots.track(ids, consume(route(delivery, first), group))
  }
  const earlier = slots.findRunning(ids)
  if (earlier !== undefined)
    await withTimeout(timers, startBy.remainingMs(), earlier, () => inProgressError(first.sent.id))
  return runWithinOverrides({ ...delivery, deadline: startBy }, group, () =>
    slots.run(first.context.background?.account, startBy.remainingMs(), start),
  )
}

/** A prepare phase needs no connection, so more of them run at once. */
const DEFAULT_CONCURRENCY_MIN = { withPrepare: 16, without: 4 }

/** Returns the slots of a subscription, which all deliveries to this instance share. */
function slotsOf({ runtime, instance }: DeliveryContext, subscription: Subscription): HandlerSlots {
  const { slots: all } = instance()
  const known = all.get(subscription)
  if (known !== undefined) return known
  const { database, world } = runtime
  const byDefault = Math.max(
    DEFAULT_CONCURRENCY_MIN[subscription.handler.prepare ? 'withPrepare' : 'without'],
    placementOf(runtime).databases * (database.share?.placesPerOperation ?? 0),
  )
  const slots = new HandlerSlots(subscription.concurrency ?? byDefault, world.timers)
  warnIfPoolIsSmaller(runtime, subscription)
  all.set(subscription, slots)
  return slots
}

function warnIfPoolIsSmaller(runtime: Runtime, { concurrency = 0, handler }: Subscription): void {
  const { database } = runtime
  const connections = (database.share?.poolSize ?? Infinity) * placementOf(runtime).databases
  if (database.isServer !== true || handler.prepare !== undefined || concurrency <= connections)
    return
  createLogger(runtime).warn(
    `this subscription's concurrency is ${concurrency}, but its handlers share ${connections} connections. Raise HOLDFAST_DB_POOL_SIZE, or move the slow work to a prepare phase.`,
  )
}

/** Returns the delivery as it runs on the event's bucket, or with its subscription's client. */
function route(
  delivery: DeliveryContext,
  { placement, subscription }: ReceivedEvent,
): DeliveryContext {
  // The client's statements would not wait for a deferred claim, so the claim must come first.
  if (subscription.db !== undefined) {
    const runtime = { ...delivery.runtime, sqlClient: subscription.db }
    return { ...delivery, runtime, unclaimed: new Set() }
  }
  if (placement === undefined) return delivery
  return {
    ...delivery,
    runtime: placementOf(delivery.runtime).runtimeFor(delivery.runtime, placement),
  }
}

async function readRequest(
  delivery: DeliveryContext,
  request: IncomingRequest,
): Promise<readonly Envelope[]> {
  const body = (): Uint8Array | Promise<Uint8Array> => {
    const bytes = request.readBody(BODY_BYTES_MAX)
    return bytes instanceof Promise
      ? awaitUntilDeadline(delivery, bytes, 'the request body was received')
      : bytes
  }
  if (isBinaryMode(request.headers)) return [readBinary(request.headers, await body())]
  const type = request.headers[header.contentType] ?? 'absent'
  const kind = type.split(';', 1)[0]?.trim().toLowerCase()
  if (kind === EVENT_MEDIA_TYPE) return [readEnvelope(await body())]
  if (kind === BATCH_MEDIA_TYPE) return readEnvelopes(await body())
  throw new HoldfastError('HF_REQUEST_MALFORMED', {
    detail: `the content type is ${type.slice(0, 80)}, not ${EVENT_MEDIA_TYPE} or ${BATCH_MEDIA_TYPE}`,
    fix: `Send one CloudEvent 1.0 with \`content-type: ${EVENT_MEDIA_TYPE}\`.`,
  })
}

/** Keeps the first event with each ID, so that a batch handler never sees an event twice. */
function deduplicate<T>(events: readonly T[], idOf: (event: T) => string): readonly T[] {
  const ids = new Set<string>()
  return events.filter((each) => !ids.has(idOf(each)) && ids.add(idOf(each)))
}

/**
 * @throws HF_EVENT_NO_SUBSCRIPTION (effect none) if the edge does not target this service or does
 *   not carry the event.
 */
function findSubscription(runtime: Runtime, { edge, event }: Envelope): Subscription {
  const known = runtime.work.eventEdges.find(
    ({ name, target }) => name === edge && target === runtime.work.name,
  )
  const found = runtime.work.subscriptions.find(
    (each) =>
      `${each.event.contract}.${each.event.name}` === event &&
      known !== undefined &&
      isOnEdge(each, known),
  )
  if (found !== undefined) return found
  throw new HoldfastError('HF_EVENT_NO_SUBSCRIPTION', {
    detail: `${quoteOwner(runtime.work.name)} has no subscription to ${event} over ${edge}`,
  })
}

/** Consumes the events and returns those that were not duplicates. */
async function consume(
  delivery: DeliveryContext,
  receivedEvents: readonly ReceivedEvent[],
): Promise<ReadonlySet<Envelope>> {
  const { runtime } = delivery
  const deadlineIn = (ms: number): Deadline =>
    Deadline.in(runtime.world.clock, Math.min(ms, delivery.deadline.remainingMs()))
  let deadline = deadlineIn(DELIVERY_MS_MAX)
  const [first] = receivedEvents
  assert(first !== undefined, 'a delivery must contain at least one message')
  const scope = `event:${first.envelope.edge}`
  const { prepare } = first.subscription.handler
  const claim = { scope, id: first.envelope.id }
  if (prepare !== undefined && (await findStoredResponse(runtime, claim, deadline.remainingMs())))
    return new Set()
  const prepared =
    prepare &&
    (await runInContext({ ...first.context, deadline }, () =>
      runPrepare({ ...delivery, deadline }, first, claim),
    ))
  if (deadline.hasPassed()) throw createDeadlineError(first.envelope)
  if (deadline.remainingMs() < AFTER_PREPARE_MS_MIN) deadline = deadlineIn(AFTER_PREPARE_MS_MIN)
  const ids = receivedEvents.flatMap((each) => each.ids)
  const selectNew = (claimed: ReadonlySet<string>): readonly ReceivedEvent[] =>
    // The ID of a topic's message can depend on its payload, so two messages can share it.
    deduplicate(
      receivedEvents.filter((each) => each.ids.every((id) => claimed.has(id))),
      ({ envelope }) => envelope.id,
    )
  const areUnclaimed = ids.every((id) => delivery.unclaimed?.delete(id))
  const transact = (): Promise<ReadonlySet<string>> =>
    executeEventHandler(
      runtime,
      { scope, ids, areUnclaimed, timeoutMs: deadline.remainingMs() },
      (tx, newIds) => {
        const newEvents = selectNew(newIds).map((each) => ({
          ...each,
          context: { ...each.context, deadline },
        }))
        return newEvents.length === 0
          ? Promise.resolve([])
          : runHandler(runtime, tx, newEvents, prepared)
      },
    )
  // A function of `db` receives the tenant, and the events of a batch can have different ones.
  const { principal, tenant } = actorOf(first)
  const context = { ...first.context, principal: undefined, tenant: principal?.tenant ?? tenant }
  const transactForTenant =
    first.subscription.db === undefined ? transact : () => runInContext(context, transact)
  const subject = { subscription: first.subscription, deadline, signal: delivery.signal }
  const wrapped = (runtime.hooks ?? []).reduceRight(
    (next, hooks) => () => hooks.aroundDelivery?.(subject, next) ?? next(),
    transactForTenant,
  )
  return new Set(selectNew(await wrapped()).map(({ sent }) => sent))
}

/** The events of a batch belong to different users, so the batch as a whole acts for none. */
function actorOf({
  subscription,
  context,
}: ReceivedEvent): Pick<ReceivedEvent['context'], 'principal' | 'tenant'> {
  const { principal, tenant } = subscription.maxBatchSize === undefined ? context : {}
  return { principal, tenant }
}

/** Calls the handler once: with the only event, or with all of them for a batch subscription. */
async function runHandler(
  runtime: Runtime,
  tx: Transaction,
  receivedEvents: readonly ReceivedEvent[],
  prepared: unknown,
): Promise<readonly PendingEvent[]> {
  const [first] = receivedEvents
  assert(first !== undefined, 'a handler must receive at least one event')
  const { handler, maxBatchSize } = first.subscription
  const events = receivedEvents.map(({ event, envelope: { id, hlc }, context }) => ({
    principal: context.principal,
    ...(context.tenant === undefined ? {} : { tenant: context.tenant }),
    event: copyForAttempt(event),
    id,
    hlc: hlc ?? formatHlc(getHybridClock(runtime.world.clock).tick()),
  }))
  const received =
    maxBatchSize === undefined ? { ...events[0], prepared: copyForAttempt(prepared) } : { events }
  return runInContext({ ...first.context, ...actorOf(first) }, async () => {
    const scope = openHandlerScope(runtime, tx)
    const { hooks = [] } = runtime
    for (const each of hooks)
      if (each.beforeEvents) await each.beforeEvents(runtime, tx, receivedEvents)
    const endings = new Endings()
    // The cast is safe because the handler was declared for this payload, contract and database.
    endings.accept(
      await awaitQueries(
        handler.run({ ...scope.context, ...received, ...endings.context } as never),
      ),
    )
    for (const each of hooks)
      if (each.afterEvents) await each.afterEvents(runtime, tx, receivedEvents)
    const emitted = await scope.collect()
    runtime.work.receipts?.reportUnawaitable(runtime, emitted, 'A subscription')
    return emitted
  })
}

/**
 * Upcasts and validates the payload. If an upcaster throws, that is reported as an invalid event
 * and not as a handler failure.
 */
async function validatePayload(
  envelope: Envelope,
  { event: declared }: Subscription,
): Promise<unknown> {
  try {
    const result = await validate(declared.payload, upcastPayload(envelope, declared))
    if (result.issues === undefined) return result.value
    throw new HoldfastError('HF_EVENT_INVALID', {
      detail: `${envelope.event}: ${describeIssues(result.issues)}`,
      fix: "Let the event's schema accept the stored payload, and run `holdfast dead-letters redrive`.",
    })
  } catch (cause) {
    if (isHoldfastError(cause)) throw cause
    const kind = isError(cause) ? cause.name : typeof cause
    throw new HoldfastError('HF_EVENT_INVALID', {
      detail: `${envelope.event}: its upcaster threw ${kind}`,
      fix: 'Correct the `upcast` function, and run `holdfast dead-letters redrive`.',
      cause,
    })
  }
}

/**
 * Runs the handler's `prepare` phase before the transaction. A failure there counts as a failure of
 * the handler.
 */
async function runPrepare(
  delivery: DeliveryContext,
  { envelope, subscription, event }: ReceivedEvent,
  claim: Claim,
): Promise<unknown> {
  const { runtime, deadline, calls } = delivery
  const { prepare } = subscription.handler
  if (prepare === undefined) return undefined
  const timed = withDeadline(
    runtime.world.timers,
    deadline.remainingMs(),
    () => createDeadlineError(envelope),
    delivery.signal,
  )
  const endings = new Endings()
  try {
    // The cast below is safe because the handler was declared for this event's payload.
    const call = calls.bind(timed, claim)
    const preparing = prepare(
      createPrepareContext(
        { event, id: envelope.id, ...endings.context },
        call,
        timed,
        delivery,
      ) as never,
    )
    const prepared = await awaitUntilDeadline(
      delivery,
      preparing,
      `the prepare phase for ${envelope.event} finished`,
    )
    return endings.accept(prepared)
  } catch (thrown) {
    if (deadline.hasPassed()) throw createDeadlineError(envelope)
    const cause = unwrapError(thrown)
    const errorClass = classifyError(cause)
    if (errorClass === 'failed' || !isHoldfastError(cause)) throw createHandlerError(thrown)
    throw errorClass === 'waiting' ? createDependencyError(cause) : cause
  } finally {
    timed.release()
  }
}

function createDependencyError(cause: HoldfastError): HoldfastError {
  const { retryAfterMs, message, effect } = cause
  return new HoldfastError(
    isOverridden(cause) ? 'HF_OVERRIDE_ACTIVE' : 'HF_DEPENDENCY_UNAVAILABLE',
    {
      detail: message,
      effect,
      cause,
      ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
    },
  )
}

/** Waits for `work` until the sender's deadline. */
function awaitUntilDeadline<T>(
  { runtime, deadline }: DeliveryContext,
  work: Promise<T> | T,
  step: string,
): Promise<T> {
  const detail = `the sender's deadline passed before ${step}`
  const createError = (): Error =>
    new HoldfastError('HF_DEADLINE_EXPIRED', { detail, fix: SLOW_HANDLER_FIX })
  return withTimeout(runtime.world.timers, deadline.remainingMs(), work, createError)
}

const SLOW_HANDLER_FIX = 'Speed up the handler, or let it enqueue a job for the slow work.'

function createDeadlineError({ edge, event }: Envelope): HoldfastError {
  return new HoldfastError('HF_DEADLINE_EXPIRED', {
    edge,
    detail: `the sender's deadline passed before ${event} could be committed: ${TIMEOUT_ADVICE}`,
    fix: SLOW_HANDLER_FIX,
  })
}

/** Returns the operation name for telemetry, such as `inventory<orders.placed`. */
function operationNameOf({ work }: Runtime, { event }: Envelope): string {
  return `${work.name}<${event}`
}
