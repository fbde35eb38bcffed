/**
 * The load monitor measures queueing delay and service time in one service instance, and estimates
 * how long the next request will take.
 *
 * In Node.js, most of the queue is in the sockets and the event loop, where it cannot be counted:
 * while one handler computes, all other requests wait. The monitor therefore runs a timer while
 * there is work, and uses the timer's lag as the waiting time. Requests also queue in the handler
 * scheduler (`handler-scheduler.ts`) and for a database connection. The admission controller acts
 * on the longest of the three delays.
 *
 * Invariants:
 *   only-lone-requests-are-sampled: Service times are sampled only from requests that ran alone from start to finish.
 *     Other samples include time spent waiting for concurrent requests, so a target based on them would rise with the
 *     overload that it is meant to detect.
 *   first-request-is-always-admitted: A request is rejected for lack of time only while another request for the same
 *     operation is in flight. The first one is always admitted, so a wrong estimate gets corrected.
 *   idle-monitor-runs-no-timer: No timer runs while there is no work, except for one final `PROBE_MS` interval.
 *   evicted-requests-leave-immediately: An evicted request stops counting as in flight immediately, and is notified
 *     once.
 *
 * Based on the overload study for ADR 0009. Under overload, only 1 or 2 requests were in flight
 * while callers timed out. At 1.2 times capacity, 94% of admitted requests met their deadline when
 * the median service time was required, 99% when a high percentile was required, and 35% when only
 * expired requests were rejected.
 */
import { AdmissionController } from '../../calls/policy/admission.ts'
import { DropHeadQueue, type Waiter } from '../../calls/policy/drop-head-queue.ts'
import { QueueDelayEstimator } from '../../calls/policy/queue-delay.ts'
import { LatencyHistogram } from '../../calls/policy/latency-histogram.ts'
import type { World } from '../../core/base/world/world.ts'
import { HandlerScheduler } from './handler-scheduler.ts'

/** The interval at which event loop lag is measured while there is work, in milliseconds. */
const PROBE_MS = 10

/**
 * How long a request can wait for the scheduler or a connection before that counts as delay, in
 * milliseconds. The pool is deliberately small, and a short queue absorbs bursts.
 */
const TOLERATED_WAIT_MS = 80

/** The minimum number of solo samples for a meaningful tail estimate. */
const SAMPLES_MIN = 20

/**
 * The safety factor for the scheduler queue. One slow handler blocks the event loop and delays
 * every waiting request, so this queue is kept well below its limit.
 */
const SCHEDULER_SAFETY_FACTOR = 1.5

/**
 * The safety factor for the connection queue. It is small, because a request that gets its
 * connection too late does not delay the others.
 */
const CONNECTION_SAFETY_FACTOR = 1.1

/** The quantile of the service time that must fit into the remaining time. */
const SERVICE_TIME_QUANTILE = 0.9

/** A request that has not been admitted yet. */
export interface PendingRequest extends Waiter {
  readonly operation: string
}

/** A request that has been admitted. */
export interface AdmittedRequest extends PendingRequest {
  readonly startedMs: number
  readonly sequence: number
  /** The number of in-flight requests when it was admitted, including itself. */
  readonly position: number
  /** The time that it spent in this process's queues. */
  waitedMs: number
  /** The duration of its prepare phase. */
  prepareMs: number
  /**
   * How long its body took to arrive. The sender controls this, so it is not part of the service
   * time.
   */
  uploadMs: number
  /** True once its handler has started. */
  isRunning: boolean
  /**
   * True once it has been evicted in favor of a newer request. Its caller has already been sent a
   * rejection.
   */
  isEvicted: boolean
  /** Called when the request is evicted. */
  readonly onEvicted: () => void
}

/** Tracks the load of one service instance. */
export class LoadMonitor {
  readonly admission: AdmissionController
  readonly scheduler: HandlerScheduler
  readonly #world: World
  readonly #serviceTimes = new Map<string, LatencyHistogram>()
  readonly #queueDelay = new QueueDelayEstimator()
  readonly #queue = new DropHeadQueue<AdmittedRequest>()
  readonly #inFlightByOperation = new Map<string, number>()
  #admittedCount = 0
  #inFlight = 0
  /**
   * The number of requests whose handlers have started. A request that is still uploading its body
   * delays no other.
   */
  #running = 0
  /** When the lag probe is due, or `undefined` if none is scheduled. */
  #probeAtMs: number | undefined
  #cancelProbe = (): void => {}
  #hasWorkSinceProbe = false
  #lagMs = 0

  constructor(world: World) {
    this.#world = world
    this.admission = new AdmissionController(world.clock.monotonicMs())
    this.scheduler = new HandlerScheduler(world)
  }

  /**
   * Returns the event loop lag, which is the larger of the last measurement and any ongoing stall.
   */
  lagMs(nowMs: number): number {
    return Math.max(this.#lagMs, this.stallMs(nowMs))
  }

  /**
   * Returns the duration of an ongoing stall. A finished stall is only one sample among others,
   * because it may have been a garbage collection pause.
   */
  stallMs(nowMs: number): number {
    return this.#probeAtMs === undefined ? 0 : Math.max(0, nowMs - this.#probeAtMs)
  }

  /** Estimates how long a request that arrives now waited before it was read, in milliseconds. */
  preReadDelayMs(nowMs: number): number {
    // On average, a request arrived halfway through the stall.
    return this.lagMs(nowMs) / 2
  }

  /**
   * Estimates the time that a new request needs, in milliseconds. Returns 0 if there is no data, or
   * if no request for this operation is in flight (first-request-is-always-admitted).
   */
  neededMs(operation: string, nowMs: number): number {
    if ((this.#inFlightByOperation.get(operation) ?? 0) === 0) return 0
    // The scheduler knows its backlog even before the first queued request has produced a sample.
    const computingMs = this.scheduler.backlogMs
    const queueMs = this.#queueDelay.expectedMs(this.#queue.length + this.#running, nowMs)
    const connectionWaitMs = Math.max(0, queueMs - computingMs)
    const queuedMs =
      SCHEDULER_SAFETY_FACTOR * computingMs + CONNECTION_SAFETY_FACTOR * connectionWaitMs
    const soloMs = this.soloMs(operation, nowMs)
    // Ignore the lag until there are samples, because it may come from process startup.
    return Math.max(queuedMs, soloMs === 0 ? 0 : this.lagMs(nowMs)) + soloMs
  }

  /**
   * Estimates the remaining work of an admitted request, in milliseconds. Returns 0 if it is the
   * only one for its operation (first-request-is-always-admitted).
   */
  remainingWorkMs({ operation, prepareMs }: AdmittedRequest, nowMs: number): number {
    if ((this.#inFlightByOperation.get(operation) ?? 0) < 2) return 0
    return Math.max(0, this.soloMs(operation, nowMs) - prepareMs)
  }

  /**
   * Returns the service time of an operation that runs alone, in milliseconds, or 0 if it is not
   * known yet.
   */
  soloMs(operation: string, nowMs: number): number {
    const durationMs = this.#serviceTimes.get(operation)
    if (durationMs === undefined || durationMs.samples(nowMs) < SAMPLES_MIN) return 0
    return durationMs.quantile({ fraction: SERVICE_TIME_QUANTILE, nowMs }) ?? 0
  }

  /**
   * Returns the time that a request needs, in milliseconds, if it can neither finish in time nor
   * evict another request. Otherwise returns `undefined`.
   */
  unmetNeedMs(pending: PendingRequest, nowMs: number): number | undefined {
    const neededMs = this.neededMs(pending.operation, nowMs)
    const wouldBeLate = pending.untilMs - nowMs < neededMs
    return wouldBeLate && this.#findEvictable(pending, nowMs) === undefined ? neededMs : undefined
  }

  /**
   * Records an admitted request. If the queue is too long for its deadline, the oldest waiting
   * request is evicted.
   */
  enter(
    pending: PendingRequest,
    onEvicted: () => void,
    startedMs: number = this.#nowMs(),
  ): AdmittedRequest {
    const { operation, untilMs, importance } = pending
    if (untilMs - startedMs < this.neededMs(operation, startedMs)) {
      const evictable = this.#findEvictable(pending, startedMs)
      if (evictable !== undefined) this.#evict(evictable)
    }
    this.#admittedCount += 1
    this.#inFlight += 1
    this.#inFlightByOperation.set(operation, (this.#inFlightByOperation.get(operation) ?? 0) + 1)
    this.#scheduleProbe(startedMs)
    const [sequence, position] = [this.#admittedCount, this.#inFlight]
    return {
      operation,
      untilMs,
      importance,
      startedMs,
      sequence,
      position,
      waitedMs: 0,
      prepareMs: 0,
      uploadMs: 0,
      isRunning: false,
      isEvicted: false,
      onEvicted,
    }
  }

  /** Records that a request has finished. Call it once for each `enter`. */
  leave(request: AdmittedRequest, nowMs: number = this.#nowMs()): void {
    if (request.isEvicted) return
    const { operation, startedMs, sequence, position } = request
    const durationMs = nowMs - startedMs - request.uploadMs
    const wasAlone = position === 1 && sequence === this.#admittedCount
    this.#remove(request)
    this.admission.recordCompletion({ durationMs: wasAlone ? durationMs : undefined, nowMs })
    if (!wasAlone) return
    const histogram = this.#serviceTimes.getOrInsertComputed(
      operation,
      () => new LatencyHistogram(),
    )
    histogram.record({ durationMs, nowMs })
  }

  /** Stops the lag probe after the last request. */
  close(): void {
    this.#cancelProbe()
    this.#probeAtMs = undefined
  }

  /** Records that a request has started waiting for the scheduler or a database connection. */
  startWait(request: AdmittedRequest): void {
    this.#queue.join(request)
  }

  /** Records that a request has finished waiting for the scheduler or a database connection. */
  endWait(request: AdmittedRequest, source: 'queue' | 'database', waitedMs: number): void {
    request.waitedMs += waitedMs
    this.#queue.leave(request)
    this.admission.recordDelay(source, Math.max(0, waitedMs - TOLERATED_WAIT_MS))
  }

  /** Records that a request has left all queues and its handler is starting. */
  startHandler(request: AdmittedRequest, nowMs: number = this.#nowMs()): void {
    const { waitedMs } = request
    if (!request.isRunning) this.#running += 1
    request.isRunning = true
    this.#queueDelay.record({ waitedMs, nowMs })
  }

  /**
   * Finds a request to evict. Returns `undefined` if the new request would be late even without a
   * queue.
   */
  #findEvictable(pending: PendingRequest, nowMs: number): AdmittedRequest | undefined {
    const minimumMs = this.lagMs(nowMs) + this.soloMs(pending.operation, nowMs)
    if (pending.untilMs - nowMs < minimumMs) return undefined
    return this.#queue.findEvictable(pending, nowMs)
  }

  #evict(request: AdmittedRequest): void {
    request.isEvicted = true
    this.#remove(request)
    this.scheduler.drop(request)
    request.onEvicted()
  }

  #remove(request: AdmittedRequest): void {
    this.#queue.leave(request)
    if (request.isRunning) this.#running -= 1
    this.#inFlight -= 1
    this.#inFlightByOperation.set(
      request.operation,
      (this.#inFlightByOperation.get(request.operation) ?? 1) - 1,
    )
  }

  #scheduleProbe(nowMs: number): void {
    this.#hasWorkSinceProbe = true
    if (this.#probeAtMs !== undefined) return
    this.#probeAtMs = nowMs + PROBE_MS
    this.#hasWorkSinceProbe = false
    this.#cancelProbe = this.#world.timers.after(PROBE_MS, () => this.#onProbe())
  }

  #onProbe(): void {
    const nowMs = this.#nowMs()
    this.#lagMs = Math.max(0, nowMs - (this.#probeAtMs ?? nowMs))
    this.#probeAtMs = undefined
    this.admission.recordDelay('loop', this.#lagMs)
    if (this.#inFlight > 0 || this.#hasWorkSinceProbe) this.#scheduleProbe(nowMs)
    else this.#lagMs = 0
  }

  #nowMs(): number {
    return this.#world.clock.monotonicMs()
  }
}
