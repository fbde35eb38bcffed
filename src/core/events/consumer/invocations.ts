/**
 * Turns the events of one delivery into invocations of their handlers, and records a result for each event.
 *
 * Invariants:
 *   done-means-committed: An event is answered as done only after its effect has been committed, by this delivery or an
 *     earlier one.
 *   handler-failure-affects-one-key: Each handler invocation has its own transaction. A failure stops only the later
 *     events with its key. The events of a failed batch handler run again one by one.
 */
import { assert } from '../../base/errors/assert.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import { devHooks } from '../../base/world/dev-hooks.ts'
import { isOverridden } from '../../runtime/active-overrides.ts'
import { inRootContext, runAround } from '../../runtime/attempt-scope.ts'
import { placementOf } from '../../runtime/runtime.ts'
import { runInContext } from '../../telemetry/context.ts'
import { childTrace, parseTraceparent, type Trace } from '../../telemetry/trace-context.ts'
import { findUnclaimed } from '../../transaction/inbox.ts'
import { toResultKind } from '../delivery/failures.ts'
import type { Envelope } from '../envelope/envelope.ts'
import { awaitUntilDeadline, type DeliveryContext, type ReceivedEvent } from './delivery-context.ts'
import { type ErrorContext, toFailure } from './delivery-results.ts'
import { actorOf, withDerivedPrincipal } from './event-principal.ts'
import { runInKeyOrder } from './key-order.ts'
import { operationNameOf, parseReceivedEvent } from './parse-event.ts'
import { startProcessSpans } from './process-span.ts'
import { consumeInTurn, slotsOf } from './subscription-slots.ts'

/** Records a result for each event that it starts. `own` is the trace of a request with one event. */
export async function handleAll(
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
