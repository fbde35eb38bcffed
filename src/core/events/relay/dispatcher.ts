/**
 * Empties the outbox of one edge: fetches the rows that are due, gives each its first attempt, and moves
 * what is not done to the work queue.
 *
 * Invariants:
 *   fetches-finish-before-the-next: The rows of a fetch are deleted or moved before the next fetch, unless the edge has
 *     met an outage.
 *   late-account-events-are-queued: A late event of an account goes to the queue without an attempt, so that accounts
 *     take turns. Events without one stay in order of arrival, which is cheaper.
 *   slow-subscriptions-are-queued: An event of a slow subscription also goes to the queue, so that it does not hold up
 *     those of the others.
 */
import { Deadline } from '../../base/time/deadline.ts'
import { sleep } from '../../base/world/wait.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { deleteAndFetch, deleteDelivered, type OutboxRow } from '../outbox/reader.ts'
import { moveToQueue } from '../outbox/waiting.ts'
import type { WatermarkLookup } from '../outbox/scan-bounds.ts'
import type { EdgeSender } from '../delivery/edge-sender.ts'
import type { EventQueue } from '../delivery/event-queue.ts'
import { attemptInOrder } from '../delivery/first-attempt.ts'

/**
 * The maximum number of messages fetched per partition. While a long-running transaction blocks vacuum,
 * every fetch has to scan past deleted rows. Fetching more messages at once pays that cost less often.
 */
const FETCH_SIZE_MAX = 500

/** A busy edge that has caught up publishes at this interval, because a broker's cost is per message. */
const PUBLISH_INTERVAL_MS = 25

/** The callbacks through which the relay controls and observes a dispatch. */
export interface DispatchControl {
  readonly shouldContinue: () => boolean
  /** True if the first rows may have been in flight at a crash. They go to the queue, which counts crashes. */
  readonly followsCrash: boolean
  /** Called before each fetch. The fetch may miss rows that are written after this call. */
  readonly beforeFetch: () => void
  /** True if rows are known to have been written since the last fetch began. */
  readonly hasNewRows: () => boolean
  /** Called with the number of rows that have left the outbox. */
  readonly onRemoved: (count: number) => void
  readonly watermarkOf: WatermarkLookup
}

/** Dispatches the messages of one edge. */
export class Dispatcher {
  readonly sender: EdgeSender
  readonly #runtime: Runtime
  readonly #queue: EventQueue
  #nextFetch: Deadline

  constructor(runtime: Runtime, sender: EdgeSender, queue: EventQueue) {
    this.sender = sender
    this.#runtime = runtime
    this.#queue = queue
    this.#nextFetch = Deadline.in(runtime.world.clock, 0)
  }

  /** Dispatches the partitions until nothing more can be delivered now. @throws HF_DB_* */
  async dispatch(partitions: readonly number[], control: DispatchControl): Promise<void> {
    const { database, world } = this.#runtime
    const { shouldContinue, watermarkOf } = control
    const { isPublishing, backoff } = this.sender
    const edge = this.sender.edge.name
    let { followsCrash } = control
    let delivered: readonly OutboxRow[] = []
    while (shouldContinue() && !backoff.isActive()) {
      if (!this.#nextFetch.hasPassed()) await sleep(world.timers, this.#nextFetch.remainingMs())
      control.beforeFetch()
      const options = { limit: FETCH_SIZE_MAX, delivered, watermarkOf }
      const { messages, isComplete } = await deleteAndFetch(database, { edge, partitions }, options)
      if (isPublishing && isComplete && messages.length > 0)
        this.#nextFetch = Deadline.in(world.clock, PUBLISH_INTERVAL_MS)
      const isLate = this.#queue.findLate(edge)
      const slowTypes = this.#queue.findSlowTypes(edge)
      const takesTurn = (row: OutboxRow): boolean =>
        slowTypes.has(row.headers.event) || (row.headers.account !== undefined && isLate(row))
      const skipsAll = followsCrash
      const { done, waiting, endings } = await attemptInOrder(this.sender, messages, {
        clock: world.clock,
        mustWait: (row) => row.isBlocked || (!isPublishing && (skipsAll || takesTurn(row))),
        shouldContinue,
      })
      followsCrash = false
      delivered = done
      if (waiting.length > 0) {
        await deleteDelivered(database, edge, done)
        delivered = []
        await moveToQueue(database, edge, waiting, endings)
        this.#queue.announce(edge)
      }
      const removed = done.length + waiting.length
      control.onRemoved(removed)
      if (removed === 0 || (isComplete && removed === messages.length && !control.hasNewRows()))
        break
    }
    await deleteDelivered(database, edge, delivered)
  }
}
