/**
 * The state that the steps of one delivery share, and the deadline that bounds their waits.
 */
import { withTimeout } from '../../base/async/with-timeout.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import type { Deadline } from '../../base/time/deadline.ts'
import type { Subscription } from '../../model/subscription.ts'
import type { Calls } from '../../runtime/calls.ts'
import type { PlacedKey } from '../../runtime/placement.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { Envelope } from '../envelope/envelope.ts'
import { type DeliveryResults, type ErrorContext, TIMEOUT_ADVICE } from './delivery-results.ts'
import type { HandlerSlots } from './handler-slots.ts'
import type { TracedEvent } from './process-span.ts'
import type { TopicReader } from './topic-reader.ts'

/** The state of one accepted delivery. */
export interface DeliveryContext {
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

/** What the deliveries to one consumer share. Senders tell instances apart by `id`. */
export interface Instance {
  readonly id: string
  readonly slots: Map<Subscription, HandlerSlots>
}

/** A validated event of a delivery, ready for its handler. */
export interface ReceivedEvent extends TracedEvent {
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

/** Waits for `work` until the sender's deadline. */
export function awaitUntilDeadline<T>(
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

/** Returns the error of an event that has not been committed by the sender's deadline. */
export function createDeadlineError({ edge, event }: Envelope): HoldfastError {
  return new HoldfastError('HF_DEADLINE_EXPIRED', {
    edge,
    detail: `the sender's deadline passed before ${event} could be committed: ${TIMEOUT_ADVICE}`,
    fix: SLOW_HANDLER_FIX,
  })
}
