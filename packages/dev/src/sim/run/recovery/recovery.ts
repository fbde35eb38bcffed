/**
 * Watches the recovery phase and decides when it ends: the system is quiescent, idle time can be
 * skipped, or the system has used up its time.
 *
 * Invariants:
 *   timer-waits-spare-recovery-timeout: Waiting for a timer does not use up `recoveryTimeout`, which counts from when
 *     the system last had nothing else to do. Neither does a running job, which has its own `timeout`.
 *   recovery-is-bounded: Recovery is bounded. All recovery phases of a run share one event budget, and after the
 *     workload has finished, at most `maxTimerWaits` waits may fail to reduce the number of durable timers.
 */
import { durationMs } from 'holdfast/internal'
import type { DatabaseServer } from '../../database/server.ts'
import type { UnfinishedWork } from '../../checks/invariants/liveness.ts'
import type { SimulateOptions } from '../options.ts'
import { randomFor } from '../../kernel/prng.ts'
import type { DurableTimer, DurableTimers } from './durable-timers.ts'
import { formatSpan } from '../../kernel/format-span.ts'
import { IdleTime, type Skip } from './idle-time.ts'
import { DEFAULT_DURATIONS } from '../phases/durations.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'

/** Limits the events, because code that retries without a delay would never finish. */
const EVENTS_MAX = 200_000

/** Enough for a workflow that retries every few minutes for 24 hours. */
const TIMER_WAITS_DEFAULT = 1_000

/**
 * Schedules are stopped after this many waits that did not reduce the number of timers. A schedule
 * that starts a workflow or emits a delayed event in every slot would otherwise keep the run alive.
 */
const WAITS_WITH_SCHEDULES_MAX = 10

/**
 * The interval between quiescence checks, in milliseconds. If an open transaction prevents a check,
 * it is retried sooner, with exponential backoff.
 */
export const QUIESCENCE_CHECK_MS = { interval: 200, retry: 7 }

/** The number of timers that a report lists. */
const LISTED_MAX = 3

/** The parts of a run that recovery observes. */
export interface RecoveryContext {
  readonly seed: number
  readonly scheduler: Scheduler
  readonly servers: ReadonlyMap<string, DatabaseServer>
  readonly timers: DurableTimers
  readonly options: Pick<SimulateOptions, 'recoveryTimeout' | 'maxTimerWaits' | 'skipIdleTime'>
  /** Returns the work other than timers, or `undefined` while a transaction is open. */
  readonly findUnfinishedWork: () => UnfinishedWork | undefined
  readonly workloadState: () => 'running' | 'asleep' | 'finished'
  readonly checkEventually: () => Promise<boolean>
}

/** Watches the recovery phases of one run. There is one more of them after each skip. */
export class Recovery {
  readonly #context: RecoveryContext
  readonly #idleTime: IdleTime
  readonly #timeoutUs: number
  readonly #waitsMax: number
  readonly #eventBudget: number
  #eventsMax = Infinity
  #startedAtUs = 0
  #deadlineUs = 0
  #isQuiescent = false
  #skip: Skip | undefined
  /** The earliest durable timer and the number of timers at the last wait that was counted. */
  #lastWait = { atUs: -Infinity, count: Infinity }
  #waits = 0
  /** The running jobs that were waited for. All sleeps of one count as one wait. */
  readonly #awaitedJobs = new Set<string>()

  constructor(context: RecoveryContext) {
    const { scheduler, servers, timers, options } = context
    this.#context = context
    this.#idleTime = new IdleTime(scheduler, servers, timers)
    this.#waitsMax = options.maxTimerWaits ?? TIMER_WAITS_DEFAULT
    this.#eventBudget = EVENTS_MAX * Math.ceil(Math.max(1, this.#waitsMax / TIMER_WAITS_DEFAULT))
    this.#timeoutUs =
      durationMs(options.recoveryTimeout ?? DEFAULT_DURATIONS.recoveryTimeout) * 1_000
  }

  /**
   * The time at which the current phase times out. It moves while the system waits
   * (timer-waits-spare-recovery-timeout).
   */
  get deadlineUs(): number {
    return this.#deadlineUs
  }

  /** True if the current phase should end before its deadline. */
  get isDone(): boolean {
    return this.#isQuiescent || this.#skip !== undefined || this.#isExhausted
  }

  /** Reports that a fault phase or a fault window has ended. */
  onHeal(): void {
    const eventsMax = this.#context.scheduler.eventCount + this.#eventBudget
    this.#eventsMax = Math.min(this.#eventsMax, eventsMax)
    this.#idleTime.onFaults()
  }

  /** Starts a phase. */
  begin(): void {
    this.#startedAtUs = this.#context.scheduler.nowUs
    this.#deadlineUs = this.#startedAtUs + this.#timeoutUs
    this.#scheduleCheck()
  }

  /**
   * If the phase ended because the system is idle, skips to shortly before the next timer, but not
   * beyond `endUs`. Returns the time of that timer, or of the last one within a minute of it.
   */
  skipIfIdle(endUs: number): number | undefined {
    const skip = this.#skip
    if (skip === undefined) return undefined
    this.#skip = undefined
    this.#idleTime.skip({ ...skip, toUs: Math.min(skip.toUs, endUs) })
    return skip.lastUs
  }

  /** Skips idle time outside of a phase, if that is possible. */
  skipNow(facts: { readonly hasNoCrash: boolean }): void {
    if (this.#context.options.skipIdleTime !== false) this.#skip = this.#idleTime.plan(facts)
    this.skipIfIdle(Infinity)
  }

  /** Describes the timers that have not fired, and why. Call it while no transaction is open. */
  describeTimers(): readonly string[] {
    const timers = this.#listOneShot().filter(({ isEndless }) => !isEndless)
    const { nowUs } = this.#context.scheduler
    const listed = timers.slice(0, LISTED_MAX).map((each) => describeTimer(each, nowUs))
    const more = timers.slice(LISTED_MAX).reduce((sum, { count }) => sum + count, 0)
    if (more > 0) listed.push(`${more} more timers`)
    const isWaiting = timers.length > 0 || this.#context.workloadState() === 'asleep'
    return isWaiting ? [...listed, ...this.#explainEnd(timers)] : []
  }

  #explainEnd([first]: readonly DurableTimer[]): readonly string[] {
    const { scheduler, options, workloadState } = this.#context
    const { obstacle } = this.#idleTime
    if (!this.#isExhausted) {
      const isBlocked = workloadState() === 'running' && (first?.atUs ?? 0) > scheduler.nowUs
      return isBlocked
        ? ['idle time is skipped only while the workload sleeps for more than a minute']
        : []
    }
    const limit = this.#hasTooManyWaits ? `${this.#waitsMax} waits` : `${this.#eventBudget} steps`
    const end = `the run reached its limit of ${limit} after ${formatSpan(scheduler.nowUs)}`
    if (this.#hasTooManyWaits || (obstacle === undefined && options.skipIdleTime !== false))
      return [`${end}, so this work may repeat forever. If it does end, raise maxTimerWaits`]
    if (obstacle === undefined) return [`${end}, because skipIdleTime is false`]
    return [
      `${end}. Idle time cannot be skipped because ${obstacle} keeps setting short timers. Poll with setInterval, or shorten the wait`,
    ]
  }

  get #hasTooManyWaits(): boolean {
    return this.#waits > this.#waitsMax
  }

  get #isExhausted(): boolean {
    return this.#context.scheduler.eventCount > this.#eventsMax || this.#hasTooManyWaits
  }

  #listOneShot(): readonly DurableTimer[] {
    return this.#context.timers.list().filter(({ isRecurring }) => !isRecurring)
  }

  #scheduleCheck(blockedCount = 0): void {
    const { seed, scheduler } = this.#context
    const { interval, retry } = QUIESCENCE_CHECK_MS
    // Add jitter so that the check does not always coincide with a process that polls at a fixed
    // interval.
    const jitteredMs = interval * (0.75 + randomFor(seed, 'check time', scheduler.nowUs) / 2)
    const afterMs =
      blockedCount === 0 ? jitteredMs : Math.min(retry * 2 ** (blockedCount - 1), interval + retry)
    const run = async (): Promise<void> => {
      if (this.#context.timers.hasRunningJobs) this.#deadlineUs = scheduler.nowUs + this.#timeoutUs
      const remaining = this.#context.findUnfinishedWork()
      if (remaining?.pending.length === 0) await this.#onNothingPending()
      if (!this.#isQuiescent && this.#skip === undefined)
        this.#scheduleCheck(remaining === undefined ? blockedCount + 1 : 0)
    }
    scheduler.at({ afterUs: afterMs * 1_000, label: 'check quiescence', run })
  }

  async #onNothingPending(): Promise<void> {
    const { scheduler, options, workloadState, checkEventually } = this.#context
    const workload = workloadState()
    if (workload === 'running') return
    const timers = this.#listOneShot().filter(({ atUs }) => atUs < Infinity)
    const [first] = timers
    if (timers.every(({ isFallback }) => isFallback) && workload === 'finished') {
      this.#isQuiescent = await checkEventually()
      return
    }
    if (first !== undefined && first.atUs <= scheduler.nowUs) return
    if (workload === 'finished' && timers.every((each) => each.isEndless || each.isFallback)) {
      this.#isQuiescent = await checkEventually()
      if (this.#isQuiescent) return
    }
    this.#deadlineUs = scheduler.nowUs + this.#timeoutUs
    const skip = options.skipIdleTime === false ? undefined : this.#idleTime.plan()
    // Short timers are free at first, because they are part of ordinary recovery.
    const isCounted = skip !== undefined || scheduler.nowUs > this.#startedAtUs + this.#timeoutUs
    if (first !== undefined && workload === 'finished' && isCounted) this.#countWait(first, timers)
    if (!this.#isExhausted) this.#skip = skip
  }

  #countWait({ name, atUs, isRunning }: DurableTimer, timers: readonly DurableTimer[]): void {
    if (isRunning && this.#awaitedJobs.has(name)) return
    if (isRunning) this.#awaitedJobs.add(name)
    const last = this.#lastWait
    // The wait for one timer is counted once, even if schedules interrupt it.
    if (this.#context.scheduler.nowUs < last.atUs && atUs >= last.atUs) return
    const count = timers.reduce((sum, each) => sum + each.count, 0)
    this.#lastWait = { atUs, count }
    if (count < last.count) return
    this.#waits += 1
    if (this.#waits >= WAITS_WITH_SCHEDULES_MAX) this.#context.timers.stopRecurring()
  }
}

function describeTimer({ name, atUs, count, detail }: DurableTimer, nowUs: number): string {
  const state = describeDueTime(atUs - nowUs)
  const others = count > 1 ? `, the first of ${count},` : ''
  return `${name}${others} ${state}${detail === undefined ? '' : ` (${detail})`}`
}

function describeDueTime(inUs: number): string {
  if (inUs === Infinity) return 'needs an operator'
  return inUs > 0 ? `is due in ${formatSpan(inUs)}` : `is overdue by ${formatSpan(-inUs)}`
}
