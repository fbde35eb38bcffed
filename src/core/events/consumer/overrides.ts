/**
 * Enforces operator overrides on subscriptions. An event that may not run yet is rejected, so that
 * it waits on the work queue like any other, in order, and does not hold up other subscriptions or tenants.
 */
import type { Deadline } from '../../base/time/deadline.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { Subscription } from '../../model/subscription.ts'
import type { ActiveOverride } from '../../runtime/active-overrides.ts'
import type { OperationContext } from '../../telemetry/context.ts'
import { HandlerSlots } from './handler-slots.ts'

/** The key is shared with the override that replaces this one. */
const slotsByOverride = new WeakMap<ActiveOverride['inFlight'], HandlerSlots>()

/** How long a limited tenant's event waits for its turn while other tenants' events wait behind it. */
const QUEUE_WAIT_MS = 25

interface Delivery {
  readonly runtime: Runtime
  /** The latest start of the handler. */
  readonly deadline: Deadline
  /** True if the sender has other events that wait for the response. */
  readonly isInBatch: boolean
}

/**
 * Runs one invocation of a handler within the overrides of its events.
 *
 * @throws HF_OVERRIDE_ACTIVE, HF_OVERLOADED (effect none)
 */
export function runWithinOverrides<T>(
  { runtime, deadline, isInBatch }: Delivery,
  events: readonly { readonly context: OperationContext; readonly subscription: Subscription }[],
  work: () => Promise<T>,
): Promise<T> {
  const { operatorOverrides: all, world } = runtime
  if (all === undefined || all.isEmpty) return work()
  const nowMs = world.clock.monotonicMs()
  const matches = events.flatMap(({ context }) =>
    all.find(nowMs, [context.operation ?? ''], context.background?.account),
  )
  const byOverride = Map.groupBy(matches, (each) => each)
  for (const [override, { length }] of byOverride)
    if (override.startsLeft(nowMs) < length) return Promise.reject(override.toError())
  for (const each of matches) each.recordStart(nowMs)

  // The waiters hold slots of the sender, which every event with a prepare phase needs.
  const waitRatio = events[0]?.subscription.handler.prepare === undefined ? 0.5 : 0.1
  // Slots are taken in a fixed order, and those of a tenant first, so that its waiters hold no others.
  const ordered = [...byOverride.keys()].toSorted((a, b) =>
    a.stored.tenant < b.stored.tenant ? -1 : 1,
  )
  return ordered.reduce((next, override) => {
    const { concurrency } = override.stored.limits
    if (concurrency === undefined) return next
    const slots =
      slotsByOverride.get(override.inFlight) ?? new HandlerSlots(concurrency, world.timers)
    slotsByOverride.set(override.inFlight, slots)
    slots.concurrency = concurrency
    return () => {
      const waitMs = deadline.remainingMs() * waitRatio
      if (override.stored.tenant === '') return slots.run(undefined, waitMs, next)
      return slots.run(undefined, isInBatch ? QUEUE_WAIT_MS : waitMs, next, () =>
        override.toError(),
      )
    }
  }, work)()
}
