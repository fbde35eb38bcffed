/**
 * Runs one invocation of a handler: its prepare phase, and then the transaction that records its events in the inbox.
 *
 * Invariants:
 *   event-takes-effect-once: The effect is committed once per message and edge, while the inbox row is retained.
 *   consumed-events-skip-prepare: `prepare` runs outside any transaction and is skipped if the message was already
 *     consumed. Neither does a handler start for it, unless two deliveries race (`EventClaims`).
 *   handler-errors-roll-back: Any error from the handler rolls back its transaction and is reported as
 *     HF_HANDLER_FAILED, a database error (HF_DB_*) or HF_DEPENDENCY_UNAVAILABLE. An error that a dependency returned
 *     to `prepare` is never passed on as this service's own. `fail` and `retryAfter` roll back too.
 *   prepare-leaves-time-to-commit: A prepare phase that ends in time leaves `AFTER_PREPARE_MS_MIN` to the transaction,
 *     within the sender's deadline. With less, an ordinary wait for a connection would fail the event and repeat its
 *     calls.
 */
import { assert } from '../../base/errors/assert.ts'
import { HoldfastError, isHoldfastError } from '../../base/errors/error.ts'
import { Deadline } from '../../base/time/deadline.ts'
import { formatHlc, getHybridClock } from '../../base/time/hlc.ts'
import { withDeadline } from '../../base/world/wait.ts'
import type { Transaction } from '../../db/database.ts'
import { AFTER_PREPARE_MS_MIN, DELIVERY_MS_MAX } from '../../model/limits.ts'
import { classifyError, unwrapError } from '../../queue/classify-error.ts'
import { Endings } from '../../queue/endings.ts'
import { isOverridden } from '../../runtime/active-overrides.ts'
import type { PendingEvent } from '../../runtime/pending-event.ts'
import { placementOf, type Runtime } from '../../runtime/runtime.ts'
import { runInContext } from '../../telemetry/context.ts'
import { copyForAttempt } from '../../transaction/copy-for-attempt.ts'
import { openHandlerScope } from '../../transaction/handler-scope.ts'
import {
  executeEventHandler,
  findStoredResponse,
} from '../../transaction/idempotent-transaction.ts'
import type { Claim } from '../../transaction/inbox.ts'
import { awaitQueries } from '../../transaction/own-client.ts'
import { createPrepareContext } from '../../transaction/prepare-context.ts'
import type { Envelope } from '../envelope/envelope.ts'
import { deduplicate } from './deduplicate.ts'
import {
  awaitUntilDeadline,
  createDeadlineError,
  type DeliveryContext,
  type ReceivedEvent,
} from './delivery-context.ts'
import { createHandlerError } from './delivery-results.ts'
import { actorOf } from './event-principal.ts'

/** Returns the delivery as it runs on the event's bucket, or with its subscription's client. */
export function route(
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

/** Consumes the events and returns those that were not duplicates. */
export async function consume(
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
