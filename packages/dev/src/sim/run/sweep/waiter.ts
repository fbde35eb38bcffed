/**
 * Lets virtual time pass in a run of a sweep, until the application has done what it is going to do.
 */
import type { WorkloadContext } from '../../cluster/workload.ts'
import type { RunControls } from '../driver.ts'
import type { DurableTimer } from '../recovery/durable-timers.ts'
import type { SweepObserver } from './observer.ts'

const SECOND_US = 1_000_000

const POLL_MS = { min: 40, max: 1_013 }

/** Work that is due this soon counts as a part of the request. */
const HORIZON_US = 2 * SECOND_US

/** A program can work after its response without telling anyone, so it must have done nothing for this long. */
const QUIET_US = { program: 600_000, service: 40_000 }

/** It exceeds a lease, the first retries, and the time for which `fetch` waits. */
const SETTLE_US_MAX = 400 * SECOND_US

/** Work that fails this much more often than in the undisturbed run is not going to succeed. */
const FAILURES_MAX = 8

/** A process that has started this often is not going to stay up. */
const STARTS_MAX = 12

/** A skip takes about six polls. */
const POLLS_MAX = 3_000

/** A run must end within 366 days. */
const TIME_US_MAX = 360 * 86_400 * SECOND_US

/** Time is skipped well within this many polls, unless the application keeps setting short timers. */
const POLLS_PER_DAY_MAX = 400

/** The most jobs of another queue that one wait stops for. A job can add itself again without end. */
const STOPS_MAX = 25

/** A day, in microseconds. */
export const DAY_US: number = 86_400 * SECOND_US

/** The time that a schedule or a poller gets to repair something. */
const ROUND_US = { min: 65 * SECOND_US, max: DAY_US }

interface WaiterParts {
  readonly world: WorkloadContext
  readonly run: RunControls
  readonly observer: SweepObserver
}

/** The waits of one run. Call it in the client's process. */
export class Waiter {
  /** True while a place is held, which nothing else may show. */
  isHolding = false
  /** True if a job of another queue was not waited for, because idle time could not be skipped. */
  hasLeftJob = false
  readonly #parts: WaiterParts
  readonly #failuresMax: number
  #hasGivenUp = false

  /** `usualFailures` are those of the undisturbed run, which has no limit. */
  constructor(parts: WaiterParts, usualFailures: SweepObserver['failures'] | undefined) {
    const counts = Array.from(usualFailures?.values() ?? [], ({ length }) => length)
    this.#parts = parts
    this.#failuresMax =
      usualFailures === undefined ? Infinity : FAILURES_MAX + Math.max(0, ...counts)
  }

  async sleep(ms: number): Promise<void> {
    await this.#parts.world.sleep(`${Math.max(1, Math.ceil(ms))}ms`)
  }

  /** Waits until no work is running, due or about to be retried. */
  async settle(): Promise<void> {
    const { run, observer } = this.#parts
    const { scheduler, cluster } = run
    const startUs = scheduler.nowUs
    const quietUs =
      QUIET_US[cluster.services.some(({ isProgram }) => isProgram) ? 'program' : 'service']
    while (scheduler.nowUs - startUs < SETTLE_US_MAX && this.#listFailing().length === 0) {
      await this.sleep(Math.min(POLL_MS.min + (scheduler.nowUs - startUs) / 4_000, POLL_MS.max))
      const times = [observer.commits, observer.vendorCalls].map(
        (each) => each.at(-1)?.place.atUs ?? 0,
      )
      // A program that writes all the time is not waited for beyond the horizon.
      const activeAtUs = Math.min(Math.max(...times), startUs + HORIZON_US)
      if (scheduler.nowUs - activeAtUs < quietUs) continue
      if (this.#listTimers()?.some((each) => this.#isActive(each)) !== false) continue
      if (!observer.queues.isBusy(scheduler.nowUs, scheduler.nowUs + HORIZON_US)) return
    }
  }

  /** Lets time pass, and then waits for the work that has become due. */
  async advance(untilUs: number): Promise<void> {
    await this.skipTo(untilUs)
    await this.settle()
  }

  /** Lets time pass, and returns on time. */
  async skipTo(untilUs: number): Promise<void> {
    await this.#awaitQueuedJobs(untilUs - HORIZON_US, this.#listSlotsUs())
    this.#hasGivenUp ||= !(await this.#sleepUntil(untilUs, POLLS_MAX))
  }

  /** Like `advance`, but lets less time pass if idle time cannot be skipped. */
  async tryToAdvance(untilUs: number): Promise<void> {
    await this.#awaitQueuedJobs(untilUs, this.#listSlotsUs())
    await this.#sleepUntil(untilUs, POLLS_PER_DAY_MAX)
    await this.settle()
  }

  /** Waits for the last timer. Schedules, and workflows that start again forever, have none. */
  async awaitTimers(): Promise<void> {
    await this.#awaitQueuedJobs(this.#parts.run.scheduler.nowUs + DAY_US)
    const isDone = (): boolean => this.#listTimers()?.some(isAwaited) === false
    if (isDone()) return
    this.#hasGivenUp ||= !(await this.#skipUntil(isDone, POLLS_MAX))
    await this.settle()
  }

  /** Describes what is left at the end of a run. */
  describeRemainder(): { readonly stuck: readonly string[]; readonly nextRoundUs: number } {
    const { run } = this.#parts
    const { nowUs } = run.scheduler
    const work = run.findUnfinishedWork()
    const timers = work === undefined ? [] : run.timers.list()
    const parked = timers.filter(({ atUs, detail }) => atUs === Infinity && detail !== undefined)
    const endless = [
      ...(work?.pending ?? ['an open transaction']),
      ...timers.filter(isAwaited).map(({ name }) => name),
    ]
    const slots = timers.filter(
      ({ isRecurring, atUs }) => isRecurring && atUs < nowUs + ROUND_US.max,
    )
    return {
      stuck: [
        ...this.#listFailing(),
        ...(work?.dead ?? []),
        ...parked.map(({ name, detail }) => `${name} needs an operator: ${detail}`),
        ...(this.#hasGivenUp
          ? [`the work does not end: ${endless.join('; ') || 'time cannot be skipped'}`]
          : []),
      ],
      nextRoundUs: Math.max(nowUs, ...slots.map(({ atUs }) => atUs)) + ROUND_US.min,
    }
  }

  /** The simulator does not know the timers of another queue, so a skip would pass them. */
  async #awaitQueuedJobs(untilUs: number, slotsUs: readonly number[] = []): Promise<void> {
    const { run, observer } = this.#parts
    for (let stops = 0; stops < STOPS_MAX + slotsUs.length; stops += 1) {
      const { nowUs } = run.scheduler
      const nextUs = Math.min(
        observer.queues.findNextUs(nowUs),
        ...slotsUs.filter((atUs) => atUs > nowUs),
      )
      if (nextUs > untilUs || this.hasLeftJob) return
      this.hasLeftJob = !(await this.#sleepUntil(nextUs, POLLS_MAX))
      await this.settle()
    }
  }

  #listSlotsUs(): readonly number[] {
    const { run, observer } = this.#parts
    return observer.queues.listSlotsUs(run.scheduler.nowUs)
  }

  async #sleepUntil(untilUs: number, pollsMax: number): Promise<boolean> {
    let isOver = false
    // No skip passes this timer.
    const timer = this.sleep((untilUs - this.#parts.run.scheduler.nowUs) / 1_000).then(
      () => (isOver = true),
    )
    return this.#skipUntil(() => isOver, pollsMax, timer)
  }

  /** Returns false if that takes more than `pollsMax` polls. */
  async #skipUntil(
    isDone: () => boolean,
    pollsMax: number,
    ...wakeups: readonly Promise<unknown>[]
  ): Promise<boolean> {
    for (let polls = 0; !isDone() && this.#listFailing().length === 0; polls += 1) {
      if (polls === pollsMax || this.#hasGivenUp) return false
      if (!this.isHolding) this.#skipIdleTime()
      await Promise.race([this.sleep(POLL_MS.max), ...wakeups])
    }
    return true
  }

  #skipIdleTime(): void {
    const { run } = this.#parts
    run.skipIdleTime({
      // Only Holdfast's own workers have heartbeats.
      hasNoCrash:
        run.system.services.length === 0 ||
        run.cluster.services.every(({ incarnationCount }) => incarnationCount === 1),
    })
  }

  /** Returns `undefined` if there is other work than timers. */
  #listTimers(): readonly DurableTimer[] | undefined {
    const { run } = this.#parts
    return this.isHolding || run.findUnfinishedWork()?.pending.length !== 0
      ? undefined
      : run.timers.list()
  }

  #isActive({ name, atUs, isClaimed, isRunning, isRecurring }: DurableTimer): boolean {
    const { run, observer } = this.#parts
    const inUs = atUs - run.scheduler.nowUs
    if (isRecurring) return false
    const isRecovering = (isClaimed && !isRunning) || observer.retrying.has(name)
    return inUs < (isRecovering ? SETTLE_US_MAX : HORIZON_US)
  }

  #listFailing(): readonly string[] {
    const { run, observer } = this.#parts
    const work = [...observer.failures]
      .filter(([, errors]) => errors.length >= this.#failuresMax)
      .map(([name, errors]) => `${name} keeps failing: ${errors.at(-1)}`)
    const processes = run.cluster.services
      .filter(({ incarnationCount }) => incarnationCount >= STARTS_MAX)
      .map(
        ({ name, lastExitReason }) =>
          `${name} keeps ending: ${observer.lastUncaught ?? lastExitReason}`,
      )
    return [...work, ...observer.queues.listFailing(), ...processes]
  }
}

function isAwaited({ atUs, isRecurring, isEndless, isFallback }: DurableTimer): boolean {
  return atUs < TIME_US_MAX && !isRecurring && !isEndless && !isFallback
}
