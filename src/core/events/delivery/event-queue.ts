/**
 * Delivers waiting events by the rules of the work queue. Each edge is one name, each of its subscriptions has its
 * own slots, and each slot holds one request.
 *
 * Invariants:
 *   one-account-per-request: In a request, the first event of each ordering key belongs to one account, so turns divide
 *     the consumer's time. The events behind them can belong to any account, because no turn could change their order.
 *   tried-events-are-sent-alone: An event that has been tried is sent alone, and has the whole timeout.
 *   fruitless-requests-are-rate-limited: A slot makes at most ten requests per second that complete nothing, which
 *     bounds the load of retries.
 */
import { assert } from '../../base/errors/assert.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import { sleep } from '../../base/world/wait.ts'
import { Announcer, WAKE_INTERVAL_MS } from '../../db/announcer.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import {
  type ClaimedEvent,
  type EventRelease,
  settle,
  takeAlong,
  WAITING_TABLE,
} from '../outbox/waiting.ts'
import type { StoredEvent } from '../outbox/stored-event.ts'
import { leaseMsOf } from '../../queue/lease-duration.ts'
import type { Outcome, WorkAttempt } from '../../queue/kind.ts'
import { PARKED_BY_CRASHES } from '../../queue/crashes.ts'
import { QueueWorker } from '../../queue/worker.ts'
import { reportError } from '../../telemetry/report-error.ts'
import { BATCH_WAIT } from '../envelope/results.ts'
import { BATCH_BYTES_MAX, type EdgeSender } from './edge-sender.ts'
import { SubscriptionSlots } from './subscription-slots.ts'

const CHANNEL = 'hf.waiting_event'
const SLOTS_MAX = 1_000
const FAILED_REQUEST_MS_MIN = 100

/** The worker for the waiting events of some edges. It sends no statement until it is started. */
export class EventQueue {
  readonly #context: Runtime
  readonly #worker: QueueWorker<ClaimedEvent>
  readonly #announcer: Announcer
  /** For each event in flight here, the monotonic time from which it is late. */
  readonly #lateFromMs = new Map<ClaimedEvent, number>()
  readonly #slotsByEdge: ReadonlyMap<string, SubscriptionSlots>
  #state: 'new' | 'started' | 'stopped' = 'new'

  /** `mayClaim` is false while another instance works on the edge. */
  constructor(
    context: Runtime,
    senders: readonly EdgeSender[],
    mayClaim: (edge: string) => boolean = () => true,
  ) {
    this.#slotsByEdge = new Map(
      senders.map((each) => [each.edge.name, new SubscriptionSlots(each, context.world.clock)]),
    )
    this.#context = context
    this.#announcer = new Announcer(context, CHANNEL, WAKE_INTERVAL_MS)
    this.#worker = new QueueWorker(context, {
      ...WAITING_TABLE,
      channel: CHANNEL,
      queues: [...this.#slotsByEdge].map(([name, slots]) => ({
        name,
        version: 1,
        overrideTargets: [],
        concurrency: { perInstance: SLOTS_MAX },
        // `hf.waiting_event_line` names the lines.
        lines: slots.types.map((type) => `${name} ${type}`),
        countSlots: (line) =>
          slots.sender.backoff.isActive() || !mayClaim(name)
            ? 0
            : Math.min(SLOTS_MAX, slots.count(line.slice(name.length + 1))),
      })),
      createAttempt: (item) => this.#createAttempt(item),
      // The end of an event can make the next one with its ordering key ready.
      onEnded: ({ name }) => void this.#worker.onReady(name),
      onLeaseExpired({ name: edge, status }) {
        if (status === 'parked')
          reportError(
            context,
            'relay',
            new HoldfastError('HF_EVENT_UNDELIVERED', { edge, detail: PARKED_BY_CRASHES }),
          )
      },
    })
  }

  /** Starts the worker, unless it has been started or stopped. */
  start(): void {
    if (this.#state !== 'new') return
    this.#state = 'started'
    this.#worker.start()
  }

  /** Resolves when the requests in flight have ended, and their results are stored. */
  async stop(): Promise<void> {
    const wasStarted = this.#state === 'started'
    this.#state = 'stopped'
    if (wasStarted) await this.#worker.stop()
  }

  /** Call it after a commit that has made events ready. */
  announce(edge: string): void {
    this.start()
    if (!this.#worker.onReady(edge)) this.#announcer.send(edge)
  }

  /** Returns a function that is true for an event that is late, or whose account is working off late events here. */
  findLate(edge: string): (event: StoredEvent) => boolean {
    const nowMs = this.#context.world.clock.monotonicMs()
    const accounts = new Set<string>()
    for (const [{ name, account }, lateFromMs] of this.#lateFromMs)
      if (name === edge && lateFromMs < nowMs) accounts.add(account)
    return ({ ageMs, headers }) => ageMs > BATCH_WAIT.ms || accounts.has(headers.account ?? '')
  }

  /** Returns the event types of an edge that would hold up the other types in a batch. */
  findSlowTypes(edge: string): ReadonlySet<string> {
    return this.#slotsByEdge.get(edge)?.findSlow() ?? new Set()
  }

  #slotsOf(edge: string): SubscriptionSlots {
    const slots = this.#slotsByEdge.get(edge)
    assert(slots !== undefined, 'only declared edges are delivered')
    return slots
  }

  #createAttempt(item: ClaimedEvent): WorkAttempt {
    const { name, tenant, id, owner, bucket } = item
    let isInterrupted = false
    return {
      lease: { name, tenant, id, owner, bucket, leaseMs: leaseMsOf(this.#context), progress: null },
      started: Promise.resolve(),
      hasNewProgress: false,
      // A request in flight ends by itself, and the inbox makes a second one harmless.
      interrupt: () => void (isInterrupted = true),
      run: async () => {
        const nowMs = this.#context.world.clock.monotonicMs()
        this.#lateFromMs.set(item, nowMs + BATCH_WAIT.ms - item.event.ageMs)
        try {
          if (!isInterrupted)
            return await this.#slotsOf(name).track(item.event.headers.event, (onSend) =>
              this.#deliver(item, onSend),
            )
          await settle(this.#context.database, item, [], [handBack(item.event)])
          return { status: 'ready', isFailure: false }
        } finally {
          this.#lateFromMs.delete(item)
        }
      },
    }
  }

  async #deliver(item: ClaimedEvent, onSend: (events: number) => void): Promise<Outcome> {
    const { database, world } = this.#context
    const { event, name } = item
    const type = event.headers.event
    const slots = this.#slotsOf(name)
    const { sender } = slots
    const room = {
      events: slots.batchSizeOf(type) - 1,
      bytes: BATCH_BYTES_MAX - event.bytes,
    }
    const mayShare = item.error === null && item.crashes === 0 && !sender.needsOwnRequest(event)
    const others = mayShare && room.events > 0 ? await takeAlong(database, item, room) : []
    const events = [event, ...keepBatchable(slots, type, others)]
    onSend(events.length)
    const startedMs = world.clock.monotonicMs()
    const sent = await (events.length > 1
      ? sender.sendBatch(events)
      : sender.sendAlone(event, item))
    const durationMs = world.clock.monotonicMs() - startedMs
    if (mayShare && !sent.isOutage) slots.recordBatch(type, sent.done.length, durationMs)
    const answered = new Set([...sent.done, ...sent.endings.map((each) => each.event)])
    const endings = [...sent.endings]
    const stoppedKeys = new Set(endings.map((each) => each.event.key))
    for (const each of events) {
      if (answered.has(each) || (each.key !== '' && stoppedKeys.has(each.key))) continue
      stoppedKeys.add(each.key)
      // Otherwise a consumer that never starts this event within a batch would get it in one forever.
      const isPassedOver = each === event && !sent.isOutage
      endings.push(isPassedOver ? sender.end(each, NOT_STARTED, item) : handBack(each))
    }
    await settle(database, item, sent.done, endings)
    if (sent.done.length === 0 && durationMs < FAILED_REQUEST_MS_MIN)
      await sleep(world.timers, FAILED_REQUEST_MS_MIN - durationMs)
    const isScheduled = endings.some(({ release }) => release.status === 'scheduled')
    return { status: isScheduled ? 'scheduled' : 'completed', isFailure: false }
  }
}

const NOT_STARTED = {
  kind: 'later',
  error: new HoldfastError('HF_OVERLOADED', { detail: 'the consumer has not started the event' }),
} as const

/**
 * A later event of a key can have another type than the claimed one. If that type is slow or needs its own request,
 * the event stays blocked, as do those behind it.
 */
function keepBatchable<Event extends StoredEvent>(
  slots: SubscriptionSlots,
  claimedType: string,
  events: readonly Event[],
): readonly Event[] {
  const slowTypes = slots.findSlow()
  const stoppedKeys = new Set<string>()
  return events.filter((each) => {
    const isSlow = each.headers.event !== claimedType && slowTypes.has(each.headers.event)
    if (isSlow || slots.sender.needsOwnRequest(each)) stoppedKeys.add(each.key)
    return !stoppedKeys.has(each.key)
  })
}

function handBack(event: StoredEvent): EventRelease {
  return { event, release: { status: 'ready' } }
}
