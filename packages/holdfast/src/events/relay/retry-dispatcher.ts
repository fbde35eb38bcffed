/**
 * Sends the failed and deferred messages of one edge.
 *
 * It runs beside the dispatcher, so a retry that hangs or fails delays no first attempt. The two
 * never send the same key, because a failed row blocks its key (Q2 in `execution/outbox/reader.ts`).
 *
 * Invariants:
 *   T1. Flows take turns, one round each, and at most FLOWS_IN_FLIGHT_MAX are in flight. A flow whose
 *       last round failed goes after those that have not failed.
 *   T2. A message whose last attempt ended in a lost connection may have crashed its consumer. Such
 *       messages are sent one at a time, so that the next crash counts against only one of them.
 */
import { Wakeup } from '../../base/async/index.ts'
import { Deadline } from '../../base/time/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import {
  deleteDelivered,
  fetchRetries,
  findDueFlows,
  type Flow,
  type OutboxRow,
  type WatermarkLookup,
} from '../../execution/outbox/index.ts'
import type { EdgeSender, SendControl } from './edge-sender.ts'

const FLOWS_IN_FLIGHT_MAX = 4

/** The most flows that wait for a round. The search finds the others later. */
const QUEUE_MAX = 2_000

/** The minimum interval between two searches for flows with due messages. */
const SEARCH_INTERVAL_MS = 250

/** The `limit` of `fetchRetries`, by how likely the messages are to fail. */
const ROUND_LIMITS = { suspectType: 1, troubledFlow: 8, healthyFlow: 100 }

/** A round ends early once its failures have paused the flow for this long. */
const ROUND_PAUSE_MS_MAX = 1_000

/** The callbacks through which the relay controls and observes a run. */
export interface RetryControl extends SendControl {
  /** Called after delivered rows were deleted, which unblocks their keys. */
  readonly onDelivered: (count: number) => void
  readonly watermarkOf: WatermarkLookup
}

interface QueuedFlow extends Flow {
  readonly hasFailed: boolean
}

/** Retries the messages of one edge. */
export class RetryDispatcher {
  readonly #serviceContext: ServiceContext
  readonly #edge: string
  readonly #sender: EdgeSender
  /** The flows that may have due messages, by name and in the order of their turns. */
  readonly #queue = new Map<string, QueuedFlow>()
  readonly #wakeup = new Wakeup()
  /** The flow after which the next search continues. */
  #searchedUpTo = ''
  #nextSearch: Deadline
  /** Settles when the last message that has to be sent alone has been sent (T2). */
  #aloneTail: Promise<unknown> = Promise.resolve()

  constructor(serviceContext: ServiceContext, edge: string, sender: EdgeSender) {
    this.#serviceContext = serviceContext
    this.#edge = edge
    this.#sender = sender
    this.#nextSearch = Deadline.in(serviceContext.world.clock, 0)
  }

  /** True if `run` would do anything. */
  get isDue(): boolean {
    return this.#queue.size > 0 || this.#nextSearch.hasPassed()
  }

  /** Queues a flow that has due messages. */
  add(flow: Flow, hasFailed = false): void {
    if (this.#queue.get(flow.name)?.hasFailed === true) return
    this.#queue.set(flow.name, { ...flow, hasFailed })
    const [oldest = ''] = this.#queue.keys()
    if (this.#queue.size > QUEUE_MAX) this.#queue.delete(oldest)
    this.#wakeup.signal()
  }

  /** Makes a waiting run check at once whether it should continue. */
  wake(): void {
    this.#wakeup.signal()
  }

  /** Sends the due messages of these partitions until none is left. Runs must not overlap. */
  async run(partitions: readonly number[], control: RetryControl): Promise<void> {
    const rounds = new Map<string, Promise<void>>()
    const errors: unknown[] = []
    const shouldContinue = (): boolean =>
      errors.length === 0 && control.shouldContinue() && !this.#sender.isPaused
    const startRound = (flow: QueuedFlow): void => {
      const round = this.#runRound(flow, partitions, { ...control, shouldContinue })
        .catch((error: unknown) => void errors.push(error))
        .finally(() => {
          rounds.delete(flow.name)
          this.#wakeup.signal()
        })
      rounds.set(flow.name, round)
    }
    while (shouldContinue()) {
      if (this.#nextSearch.hasPassed())
        await this.#search(control).catch((error: unknown) => errors.push(error))
      if (this.#queue.size + rounds.size === 0) break
      const next = rounds.size < FLOWS_IN_FLIGHT_MAX ? this.#takeNext(rounds) : SEARCH_INTERVAL_MS
      if (typeof next !== 'number') startRound(next)
      else await this.#wakeup.wait(this.#serviceContext.world.timers, next)
    }
    await Promise.all(rounds.values())
    if (errors.length > 0) throw errors[0]
  }

  async #search({ watermarkOf }: RetryControl): Promise<void> {
    const { database, world } = this.#serviceContext
    this.#nextSearch = Deadline.in(world.clock, SEARCH_INTERVAL_MS)
    const { due, continuesAfter } = await findDueFlows(
      database,
      this.#edge,
      this.#searchedUpTo,
      watermarkOf,
    )
    this.#searchedUpTo = continuesAfter ?? ''
    for (const flow of due) this.add(flow)
  }

  /** Removes the flow whose turn it is from the queue, or returns how long to wait for one, in ms. */
  #takeNext(rounds: ReadonlyMap<string, unknown>): QueuedFlow | number {
    let waitMs = SEARCH_INTERVAL_MS
    let next: QueuedFlow | undefined
    for (const flow of this.#queue.values()) {
      if (rounds.has(flow.name)) continue
      const pauseMs = this.#sender.breaker.pauseMsOf(flow)
      if (pauseMs > 0) waitMs = Math.min(waitMs, Math.ceil(pauseMs))
      else if (next === undefined || !flow.hasFailed) next = flow
      if (next?.hasFailed === false) break
    }
    if (next !== undefined) this.#queue.delete(next.name)
    return next ?? waitMs
  }

  async #runRound(
    flow: QueuedFlow,
    partitions: readonly number[],
    { shouldContinue, isRecoveringFromCrash, onDelivered, watermarkOf }: RetryControl,
  ): Promise<void> {
    const { database } = this.#serviceContext
    const { breaker } = this.#sender
    const limit = this.#limitOf(flow)
    const fetched = await fetchRetries(
      database,
      { edge: this.#edge, partitions },
      flow,
      limit,
      watermarkOf,
    )
    const rows = fetched.filter((each) => !this.#sender.isInFlight(each))
    let hasFailed = false
    let hasProgressed = false
    const send = async (some: readonly OutboxRow[]): Promise<void> => {
      const { delivered, undelivered } = await this.#sender.send(some, {
        shouldContinue: () => shouldContinue() && breaker.pauseMsOf(flow) < ROUND_PAUSE_MS_MAX,
        isRecoveringFromCrash,
        batching: limit === ROUND_LIMITS.healthyFlow ? 'retries' : 'none',
      })
      await deleteDelivered(database, this.#edge, delivered)
      onDelivered(delivered.length)
      await this.#sender.recordUndelivered(undelivered)
      hasFailed ||= undelivered.length > 0
      hasProgressed ||= undelivered.length + delivered.length > 0
    }
    await send(rows.filter(({ isCrashSuspect }) => !isCrashSuspect))
    const suspects = rows.filter(({ isCrashSuspect }) => isCrashSuspect)
    for (const suspect of suspects.toSorted((one, other) => one.attempts - other.attempts)) {
      const sent = this.#aloneTail.then(() => send([suspect]))
      this.#aloneTail = sent.catch(() => undefined)
      await sent
    }
    if (!hasProgressed) return
    this.#queue.delete(flow.name)
    this.add(flow, hasFailed)
  }

  #limitOf(flow: QueuedFlow): number {
    const { breaker } = this.#sender
    if (breaker.isSuspect(flow.event)) return ROUND_LIMITS.suspectType
    const isTroubled = flow.hasFailed || breaker.findDeferralReason(flow) !== undefined
    return isTroubled ? ROUND_LIMITS.troubledFlow : ROUND_LIMITS.healthyFlow
  }
}
