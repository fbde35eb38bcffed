/**
 * Admission control: under overload, admits only the fraction of requests that can be served,
 * highest priority first.
 *
 * Queueing delay is the only reliable signal of overload. Ten times per second, the controller
 * compares the delay with a target. Completions divided by arrivals is the fraction of traffic that
 * the service can handle. The controller admits slightly less than that while the delay is above
 * the target, and slightly more while it is below. A threshold on the priority level selects the
 * requests to admit. Levels are ordered by criticality and then by user, so that one user's calls
 * are admitted or rejected together. Otherwise every multi-call task would lose some of its calls.
 *
 * Invariants:
 *   admit-ratio-is-bounded: 0.01 ≤ admit ratio ≤ 1, and the ratio is 1 until the delay exceeds the target.
 *   higher-levels-are-admitted-first: At any time, a level is fully admitted only if every higher level is.
 *   admitted-fraction-follows-ratio: If a window's traffic resembles that of earlier windows, the admitted fraction is
 *     close to the admit ratio.
 *   shedding-freezes-the-target: Service times update the target only while nothing is shed. Overload also increases
 *     service times, and would otherwise make the target drift upward.
 *   small-delay-is-not-overload: A delay below a tenth of the shortest caller deadline in the last window is not
 *     overload. Overload only shortens the remaining deadlines, so it cannot raise the target through this rule.
 *   admission-memory-is-fixed: Memory is fixed: 512 levels, 64 delays per source, and one latency histogram.
 *
 * A rejection guarantees that nothing was executed. It is cheap, but not free. Admission control
 * does not replace deadlines: requests admitted before the overload was detected must still be
 * rejected if they are dequeued too late, or recovery from a tenfold spike is slow. Windows with
 * fewer than 20 arrivals carry too little information, so low-traffic services rely on deadlines
 * and the concurrency limit.
 *
 * Source: feed-forward control on absolute delay. Levels and user hashing come from DAGOR (Zhou et
 * al., SoCC 2018), and the delay signal from Breakwater (OSDI 2020).
 *
 * Rejected alternatives:
 *   - Gradients on round-trip time. Over 20 minutes at double load, Gradient2's limit drifts from
 *     46 to 200, and it sheds 47% when a dependency merely slows down.
 *   - AIMD on the admit ratio. It loses a third of the goodput and takes 10 s to recover.
 *   - A concurrency limit alone. In Node.js it counts only work that has already left the event
 *     loop's queue.
 */
import type { RandomSource } from '../../core/base/async/jitter.ts'
import { LatencyHistogram } from './latency-histogram.ts'
import { DelayWindow, type DelaySource } from './delay-window.ts'

/** The criticality classes, from least to most important. */
export const criticalities = ['sheddable', 'sheddable-plus', 'critical', 'critical-plus'] as const

/** How important it is that a request is served under overload. */
export type Criticality = (typeof criticalities)[number]

/** A request that is waiting for an admission decision. */
export interface AdmissionRequest {
  /** The priority level, as returned by `priorityLevel`. */
  readonly level: number
  readonly nowMs: number
  /**
   * The age of the oldest queued work. This reveals a stall, during which no delay samples are
   * recorded.
   */
  readonly oldestWaitMs: number
  /** The time until the caller's deadline, in ms. @defaultValue 0, meaning unknown */
  readonly remainingMs?: number
}

const USERS = 128
const LEVELS = criticalities.length * USERS
const WINDOW_MS = 100
/**
 * A window with too few arrivals closes after this long, so that shedding ends under light traffic.
 */
const WINDOW_MS_MAX = 1_000
/** A window stays open this long only if no request arrived for at least half of that time. */
const IDLE_MS = 2 * WINDOW_MS_MAX
const ARRIVALS_MIN = 20
const TARGET_MS_MIN = 20
/** The fraction of a caller's deadline that may be spent queueing. */
const DEADLINE_DELAY_RATIO = 0.1
/** The highest target delay, in ms. Callers with typical deadlines time out at longer delays. */
const TARGET_MS_MAX = 1_000
const GAIN = 0.3
const SMOOTHING = 0.5
const RATIO_MIN = 0.01
/** Smoothing approaches 1 asymptotically, so ratios above this are rounded up to 1. */
const RATIO_FULL = 0.99
/** Below this ratio, doubling it adds little load relative to capacity. */
const RATIO_LOW = 0.2
const HISTORY_DECAY = 0.9

/** The fixed parameters of admission control, as shown by `holdfast explain`. */
export const ADMISSION_CONSTANTS: Readonly<Record<string, number>> = {
  windowMs: WINDOW_MS,
  arrivalsMin: ARRIVALS_MIN,
  delayMsMin: TARGET_MS_MIN,
  delayMsMax: TARGET_MS_MAX,
  delayRatioOfDeadline: DEADLINE_DELAY_RATIO,
}

/**
 * Returns a request's priority level from its criticality and its user priority (0 to 127, a hash
 * of user and hour).
 */
export function priorityLevel(criticality: Criticality, user: number): number {
  return criticalities.indexOf(criticality) * USERS + (Math.floor(user) % USERS)
}

/** Decides which requests one service instance admits. */
export class AdmissionController {
  readonly #serviceTimes = new LatencyHistogram()
  readonly #delays = new DelayWindow()
  readonly #arrivalsByLevel = new Float64Array(LEVELS)
  #arrivalsTotal = 0
  #targetMs = TARGET_MS_MIN
  /** The last known median service time, or 0 before the first sample. */
  #serviceMs = 0
  #admitRatio = 1
  /**
   * Higher levels are admitted and lower levels are rejected. This level is admitted at
   * `#ratioAtThreshold`.
   */
  #threshold = 0
  #ratioAtThreshold = 1
  #openedAtMs: number
  #arrivals = 0
  /** The shortest caller deadline in this window, in ms. It is 0 if any request had none. */
  #remainingMsMin = Number.POSITIVE_INFINITY
  #finished = 0
  #isUnloaded = true

  constructor(nowMs: number) {
    this.#openedAtMs = nowMs
  }

  /** Records an arrival and returns whether the request is admitted. */
  tryAdmit(
    { level, nowMs, oldestWaitMs, remainingMs = 0 }: AdmissionRequest,
    random: RandomSource,
  ): boolean {
    if (this.#isWindowOver(nowMs)) this.#closeWindow(nowMs, oldestWaitMs)
    this.#arrivals += 1
    this.#remainingMsMin = Math.min(this.#remainingMsMin, remainingMs)
    this.#arrivalsTotal += 1
    this.#arrivalsByLevel[level] = (this.#arrivalsByLevel[level] ?? 0) + 1
    if (level !== this.#threshold) return level > this.#threshold
    return this.#ratioAtThreshold >= 1 || random() < this.#ratioAtThreshold
  }

  /** Records how long work waited at `source` before it started. */
  recordDelay(source: DelaySource, waitMs: number): void {
    this.#delays.record(source, waitMs)
  }

  /**
   * Records a completed request. `durationMs` excludes queueing, and is `undefined` if that is
   * unknown.
   */
  recordCompletion({
    durationMs,
    nowMs,
  }: {
    readonly durationMs: number | undefined
    readonly nowMs: number
  }): void {
    this.#finished += 1
    if (this.#isUnloaded && durationMs !== undefined)
      this.#serviceTimes.record({ durationMs, nowMs })
  }

  /**
   * Returns the fraction of arrivals being admitted. One minus this is the pressure reported to
   * callers.
   */
  admitRatio(): number {
    return this.#admitRatio
  }

  /** Returns the current target delay, in ms. */
  targetMs(): number {
    return this.#targetMs
  }

  #isWindowOver(nowMs: number): boolean {
    const openMs = nowMs - this.#openedAtMs
    return openMs >= WINDOW_MS_MAX || (openMs >= WINDOW_MS && this.#arrivals >= ARRIVALS_MIN)
  }

  #closeWindow(nowMs: number, oldestWaitMs: number): void {
    // Discard samples from before an idle period, so that they do not affect new requests.
    if (nowMs - this.#openedAtMs > IDLE_MS) this.#startWindow(nowMs)
    const delayMs = Math.max(oldestWaitMs, this.#delays.medianMs())
    this.#updateTarget(nowMs)
    this.#admitRatio = this.#nextAdmitRatio(delayMs)
    this.#isUnloaded = this.#admitRatio === 1 && delayMs <= this.#targetMs
    this.#updateThreshold()
    this.#startWindow(nowMs)
  }

  #nextAdmitRatio(delayMs: number): number {
    const isLate = delayMs > this.#targetMs
    if (!isLate && this.#admitRatio === 1) return 1
    if (this.#arrivals < ARRIVALS_MIN) return isLate ? this.#admitRatio : 1
    const gain = Math.max(-GAIN, Math.min(GAIN, GAIN * (1 - delayMs / this.#targetMs)))
    // At a very low admit ratio, a window may have no completions at all. That alone does not
    // indicate overload, so the estimate does not fall below the current ratio unless the delay is
    // too high.
    const finished = this.#finished / this.#arrivals
    const sustainableRatio = Math.min(
      1,
      (isLate ? finished : Math.max(finished, this.#admitRatio)) * (1 + gain),
    )
    // After a stall, the ratio is near its minimum and the queue is empty. Small steps would take
    // four seconds to recover, so double it.
    const isIdle = delayMs < this.#targetMs / 4 && this.#admitRatio < RATIO_LOW
    if (isIdle) return Math.max(sustainableRatio, 2 * this.#admitRatio)
    const admitRatio = (1 - SMOOTHING) * this.#admitRatio + SMOOTHING * sustainableRatio
    return admitRatio > RATIO_FULL && !isLate ? 1 : Math.max(RATIO_MIN, admitRatio)
  }

  #updateTarget(nowMs: number): void {
    const median = this.#serviceTimes.quantile({ fraction: 0.5, nowMs })
    if (median !== undefined) this.#serviceMs = median
    const deadlineAllowanceMs =
      this.#arrivals === 0 ? 0 : DEADLINE_DELAY_RATIO * this.#remainingMsMin
    const toleratedMs = Math.min(TARGET_MS_MAX, Math.max(2 * this.#serviceMs, deadlineAllowanceMs))
    this.#targetMs = Math.max(TARGET_MS_MIN, toleratedMs)
  }

  /** Finds the lowest level that must be admitted for recent arrivals to reach the admit ratio. */
  #updateThreshold(): void {
    const admitCount = this.#admitRatio * this.#arrivalsTotal
    let level = LEVELS - 1
    let above = 0
    while (level > 0 && above + (this.#arrivalsByLevel[level] ?? 0) < admitCount) {
      above += this.#arrivalsByLevel[level] ?? 0
      level -= 1
    }
    const atLevel = this.#arrivalsByLevel[level] ?? 0
    this.#threshold = this.#admitRatio === 1 ? 0 : level
    this.#ratioAtThreshold =
      this.#admitRatio === 1 || atLevel === 0 ? 1 : (admitCount - above) / atLevel
  }

  #startWindow(nowMs: number): void {
    for (let level = 0; level < LEVELS; level += 1)
      this.#arrivalsByLevel[level] = (this.#arrivalsByLevel[level] ?? 0) * HISTORY_DECAY
    this.#arrivalsTotal *= HISTORY_DECAY
    this.#delays.clear()
    this.#arrivals = 0
    this.#remainingMsMin = Number.POSITIVE_INFINITY
    this.#finished = 0
    this.#openedAtMs = nowMs
  }
}
