/**
 * Passes delivered events to a follower, and reads what is missing before one from the owner.
 *
 * A stream has a gap if the backfill has not reached it yet, if the follower leaves out some of its
 * events, or if a message was dropped or skipped.
 */
import type { Transaction } from '../../../core/db/database.ts'
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import type {
  HistoryPage,
  HistoryPosition,
  HistoryRequest,
} from '../declarations/stream-history.ts'
import { parsePosition, streamIdOf } from '../streams/position.ts'
import { runWithPrincipal } from '../../../core/telemetry/context.ts'
import type { Deadline } from '../../../core/base/time/deadline.ts'
import { parseTimestamp } from '../../../core/base/world/timestamp.ts'
import type { DeliveredEvent, Delivery } from '../../../core/runtime/handler-hooks.ts'
import type { ServiceHooks } from '../../../services/context/service-context.ts'
import { applyPage, applyToStream, type FollowerScope, positionOf } from './apply.ts'
import type { CallFactory } from '../../../calls/client/client.ts'
import type { Call } from '../../../calls/model/call.ts'

/** Rolls back the transaction of an event that arrived before an earlier one of its stream. */
class Gap extends Error {
  readonly scope: FollowerScope
  /** The last event that was applied. */
  readonly applied: HistoryPosition
  /** The version of the delivered event. */
  readonly delivered: number

  constructor(scope: FollowerScope, applied: HistoryPosition, delivered: number) {
    super('a follower is missing earlier events of a stream')
    this.scope = scope
    this.applied = applied
    this.delivered = delivered
  }
}

/** Applies an event unless the follower has it. Call it in a transaction inside `withCatchUp`. */
async function applyDelivered(
  scope: FollowerScope,
  tx: Transaction,
  { id, event, key, payload, time, version = 1, streamPosition = '' }: DeliveredEvent['envelope'],
): Promise<void> {
  const position = parsePosition(streamPosition)
  if (position === undefined) {
    throw new HoldfastError('HF_EVENT_INVALID', {
      detail: `${event} was not appended to a stream, so the follower '${scope.follower.name}' cannot order it`,
    })
  }
  const type = event.slice(event.indexOf('.') + 1)
  const stored = {
    id,
    type,
    payload,
    payloadVersion: version,
    recordedAtMs: parseTimestamp(time)?.getTime() ?? 0,
  }
  const streamId = streamIdOf(position.tenant, key)
  const applied = await applyToStream(scope, tx, [{ ...position, streamId, event: stored }])
  if (applied >= position.version) return
  throw new Gap(scope, { ...position, streamId, version: applied }, position.version)
}

/** Passes the events of a follower's subscriptions to it. They are never batched. */
export function followerHooks(calls: CallFactory): ServiceHooks {
  return {
    aroundDelivery: (delivery, transact) =>
      delivery.subscription.follower === undefined
        ? transact()
        : withCatchUp(delivery, calls, transact),
    async beforeEvents(serviceContext, tx, events) {
      for (const { subscription, envelope } of events) {
        const follower = serviceContext.service.followers.find(
          ({ name }) => name === subscription.follower,
        )
        if (follower !== undefined) await applyDelivered({ serviceContext, follower }, tx, envelope)
      }
    },
  }
}

/** Runs the transaction of a delivery. If it finds a gap, fills the gap and runs it again. */
async function withCatchUp<T>(
  delivery: Delivery,
  calls: CallFactory,
  transact: () => Promise<T>,
): Promise<T> {
  try {
    return await transact()
  } catch (error) {
    if (!(error instanceof Gap)) throw error
    const call = calls.bind(delivery.signal)
    await runWithPrincipal(undefined, () => fill(error, call, delivery.deadline))
    return transact()
  }
}

/** Each page commits separately, so a long gap shrinks with every delivery attempt. */
async function fill(
  { scope, applied, delivered }: Gap,
  call: Call,
  deadline: Deadline,
): Promise<void> {
  const reserveMs = deadline.remainingMs() / 2
  let after = applied
  while (after.version < delivered - 1) {
    if (deadline.remainingMs() < reserveMs) throw unavailable(scope, 'it is still catching up')
    const { entries } = await fetchPage(scope, call, { after, isSingleStream: true }).catch(
      (cause: unknown) => {
        throw unavailable(scope, isHoldfastError(cause) ? cause.message : 'the call failed', cause)
      },
    )
    const last = entries.at(-1)
    if (last === undefined) throw unavailable(scope, "the owner's history does not have them")
    await applyPage(scope, entries, () => deadline.remainingMs())
    after = positionOf(last)
  }
}

/** Calls the owner's history query. */
export function fetchPage(
  { follower }: FollowerScope,
  call: Call,
  request: Omit<HistoryRequest, 'types'>,
): Promise<HistoryPage> {
  return call(follower.history, { ...request, types: follower.events.map(({ name }) => name) })
}

/** The relay retries this error without counting it toward a dead letter. */
function unavailable({ follower }: FollowerScope, reason: string, cause?: unknown): HoldfastError {
  return new HoldfastError('HF_DEPENDENCY_UNAVAILABLE', {
    detail: `the follower '${follower.name}' needs earlier events of a stream, but ${reason}`,
    effect: 'none',
    cause,
  })
}
