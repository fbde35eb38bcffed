/**
 * Gives each subscription its `HandlerSlots`, and makes an invocation wait for one of them.
 *
 * Invariants:
 *   event-wait-is-bounded: An event waits for its turn for at most half of the sender's deadline. Its handler's time
 *     begins after that.
 */
import { withTimeout } from '../../base/async/with-timeout.ts'
import { Deadline } from '../../base/time/deadline.ts'
import type { Subscription } from '../../model/subscription.ts'
import { placementOf, type Runtime } from '../../runtime/runtime.ts'
import { createLogger } from '../../telemetry/logger.ts'
import { inProgressError } from '../../transaction/key-wait.ts'
import type { Envelope } from '../envelope/envelope.ts'
import { consume, route } from './consume.ts'
import type { DeliveryContext, ReceivedEvent } from './delivery-context.ts'
import { HandlerSlots } from './handler-slots.ts'
import { runWithinOverrides } from './overrides.ts'

/** Waits for a slot, and consumes the events unless the delivery has been closed meanwhile (event-wait-is-bounded). */
export async function consumeInTurn(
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
export function slotsOf(
  { runtime, instance }: DeliveryContext,
  subscription: Subscription,
): HandlerSlots {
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
