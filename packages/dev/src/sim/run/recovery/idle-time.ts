/**
 * Skips the time during which a system only polls and waits for a distant timer.
 *
 * All clocks advance by the skipped time. Each poll, heartbeat and cleanup that would have run
 * during it runs once when it ends, shortly before the timer fires. Whatever is computed from a
 * clock, such as the age of a cache entry or an inbox row, is therefore what it would have been.
 *
 * Invariants:
 *   only-idle-time-is-skipped: Time is skipped only while faults are healed, no work is due and nothing is in flight.
 *   skips-never-pass-timers: A skip never passes a one-shot timer, whether it is stored in a database or was set by the
 *     workload, a stub or a program. These fire on time and in order.
 *   system-settles-around-skips: The system is simulated in full for `SETTLE_US` before a skip and `LEAD_US` after it.
 *     The exception is a job's short sleep, of which one attempt can have thousands.
 *
 * The rejected alternatives are in ADR 0041.
 */
import { SELECT_LEADER_EXPIRIES } from 'holdfast/internal'
import type { DatabaseServer } from '../../database/server.ts'
import type { DurableTimer, DurableTimers } from './durable-timers.ts'
import { formatSpan } from '../../kernel/format-span.ts'
import { carryAllHeartbeats, watchHeartbeats } from './heartbeats.ts'
import { SchedulePeriods, isFewRuns, isIntervalOnTime } from './recurring-work.ts'
import { LONG_WAIT_US, type PendingEvent, type Scheduler } from '../../kernel/scheduler.ts'

/** The idle time before a skip, in which every worker polls at least once. */
const SETTLE_US = 2_000_000

/** The idle time before the first skip after faults. It exceeds the interval of every heartbeat. */
const HEARTBEAT_US_MAX = 12_000_000

/** A schedule that is overdue by more than this is not waited for. */
const OVERDUE_US_MAX = 12_000_000

/** A skip ends this long before the timer, so that the overdue polls and cleanups finish first. */
const LEAD_US = 3_000_000

/** A shorter skip would not be worth its fault window. */
const SKIP_US_MIN = 10_000_000

/**
 * A framework timer with a longer delay is not a poll or a cleanup but work that the application
 * asked for, such as a leader's hourly round.
 */
const POLL_US_MAX = 1_800_000_000

/** A job's sleep of at most this length contains too few polls to be worth a skip. */
const JOB_SLEEP_US_MIN = 1_500_000

const ELECTION_US_MAX = 600_000_000

/** A time at which the system has something to do. */
interface Wakeup {
  readonly atUs: number
  readonly name: string
}

/** A skip that is possible now. */
export interface Skip {
  readonly toUs: number
  /** The timer that fires shortly after the skip. */
  readonly wakeup: Wakeup
  /** The time of the last timer that follows so soon that it gets no skip of its own. */
  readonly lastUs: number
}

/** Decides when idle time is skipped in one run, and skips it. */
export class IdleTime {
  readonly #scheduler: Scheduler
  readonly #servers: ReadonlyMap<string, DatabaseServer>
  readonly #timers: DurableTimers
  readonly #periods = new SchedulePeriods()
  /** Set while the system waits for the same distant wakeup. */
  #settling: { readonly readyAtUs: number; untilUs: number } | undefined
  /** Moves the heartbeats that have advanced since the first wait after the last faults. */
  #carryHeartbeats: ((skippedUs: number) => void) | undefined
  /** The time from which every live heartbeat has been observed. */
  #heartbeatsSeenAtUs = 0
  #hasNoCrash = false
  /** The source of the event that most recently prevented a skip. */
  #obstacle: string | undefined

  constructor(
    scheduler: Scheduler,
    servers: ReadonlyMap<string, DatabaseServer>,
    timers: DurableTimers,
  ) {
    this.#scheduler = scheduler
    this.#servers = servers
    this.#timers = timers
  }

  /** The process whose timers have most recently prevented a skip, if any. */
  get obstacle(): string | undefined {
    return this.#obstacle
  }

  /**
   * Returns the skip that is possible now, if any. Call it periodically while the system has nothing
   * to do but wait for a timer, and only while no transaction is open. With `hasNoCrash`, every
   * heartbeat counts as alive, so none has to be watched first.
   */
  plan({ hasNoCrash = false }: { readonly hasNoCrash?: boolean } = {}): Skip | undefined {
    this.#hasNoCrash = hasNoCrash
    const { nowUs } = this.#scheduler
    const events = this.#scheduler.listEvents()
    const durable = this.#timers.list()
    for (const each of durable) if (each.isRecurring) this.#periods.observe(each, nowUs)
    const oneShot = [
      ...durable.filter(({ isRecurring }) => !isRecurring),
      ...events.filter(isLongOneShot).map(toWakeup),
    ]
    const timer = earliest(oneShot)
    if (timer === undefined || timer.atUs === Infinity) return undefined
    const waitUs = timer.atUs - nowUs
    const recurring = this.#listOnTime(durable, events, waitUs)
    const wakeup = earliest([timer, ...recurring]) ?? timer
    const isShortSleep =
      waitUs <= LONG_WAIT_US && durable.some((each) => each === wakeup && each.isRunning)
    const toUs = wakeup.atUs - (isShortSleep ? 0 : LEAD_US)
    const isReady = isShortSleep ? nowUs >= this.#watchHeartbeats() : this.#hasSettled(toUs, waitUs)
    if (!isReady) return undefined
    const obstacles = events.filter(({ atUs, event }) => event.recurs === undefined && atUs < toUs)
    const userTimer = obstacles.find(({ event }) => event.label.endsWith('timer'))
    this.#obstacle = userTimer?.event.actor?.name
    if (obstacles.length > 0) return undefined
    const earlierUs = toUs - findElectionUs(this.#servers.values(), nowUs)
    if (earlierUs - nowUs < (isShortSleep ? JOB_SLEEP_US_MIN : SKIP_US_MIN)) return undefined
    const lastUs = oneShot
      .filter(({ atUs }) => atUs <= wakeup.atUs + LONG_WAIT_US)
      .reduce((latest, { atUs }) => Math.max(latest, atUs), wakeup.atUs)
    return { toUs: earlierUs, wakeup, lastUs }
  }

  /** Reports that faults were injected, so a process that was renewing a lease may have crashed. */
  onFaults(): void {
    this.#carryHeartbeats = undefined
    this.#settling = undefined
  }

  /** Performs a skip that `plan` has just returned. */
  skip({ toUs, wakeup }: Skip): void {
    const skippedUs = toUs - this.#scheduler.nowUs
    if (this.#hasNoCrash) carryAllHeartbeats(this.#servers.values(), skippedUs)
    else this.#carryHeartbeats?.(skippedUs)
    this.#timers.carryJobLeases(skippedUs)
    this.#settling = undefined
    this.#scheduler.note('*', 'skip', `${formatSpan(skippedUs)} of idle time, until ${wakeup.name}`)
    this.#scheduler.skipTo(toUs)
  }

  /** Returns true once the system has been idle for `SETTLE_US` and a skip to `toUs` is worthwhile. */
  #hasSettled(toUs: number, waitUs: number): boolean {
    const { nowUs } = this.#scheduler
    const isWorthwhile = toUs - nowUs >= SKIP_US_MIN
    if (!isWorthwhile || nowUs >= (this.#settling?.untilUs ?? Infinity)) this.#settling = undefined
    if (this.#settling === undefined) {
      if (!isWorthwhile || waitUs <= LONG_WAIT_US) return false
      const readyAtUs = Math.max(nowUs + SETTLE_US, this.#watchHeartbeats())
      this.#settling = { readyAtUs, untilUs: toUs }
    }
    this.#settling.untilUs = toUs
    return nowUs >= this.#settling.readyAtUs
  }

  /** Returns the time from which every live heartbeat has been observed. */
  #watchHeartbeats(): number {
    if (this.#hasNoCrash) return 0
    if (this.#carryHeartbeats === undefined) {
      this.#carryHeartbeats = watchHeartbeats(this.#servers.values())
      this.#heartbeatsSeenAtUs = this.#scheduler.nowUs + HEARTBEAT_US_MAX
    }
    return this.#heartbeatsSeenAtUs
  }

  /** Returns the recurring work that runs on time during a wait of `waitUs`. */
  #listOnTime(
    durable: readonly DurableTimer[],
    events: readonly PendingEvent[],
    waitUs: number,
  ): readonly Wakeup[] {
    const { nowUs } = this.#scheduler
    // An overdue schedule is left out, because one that keeps failing must not prevent all skips.
    const schedules = durable.filter(
      (each) =>
        each.isRecurring &&
        each.atUs > nowUs - OVERDUE_US_MAX &&
        this.#periods.isOnTime(each, waitUs),
    )
    const timers = events.filter(({ event: { recurs, afterUs } }) =>
      recurs === 'interval'
        ? isIntervalOnTime(afterUs, waitUs)
        : recurs === 'poll' && afterUs > POLL_US_MAX && isFewRuns(afterUs, waitUs),
    )
    return [...schedules, ...timers.map(toWakeup)]
  }
}

/**
 * Returns the time that leaders need to resume their rounds. A skip ends their terms, because they
 * measure them on their own clocks, and the next election takes less than a lease.
 */
export function findElectionUs(servers: Iterable<DatabaseServer>, nowUs: number): number {
  const remainingUs = [...servers].flatMap((server) =>
    server
      .peekCommitted(SELECT_LEADER_EXPIRIES)
      .map(({ ms }) => server.toSimulatedUs(Number(ms)) - nowUs),
  )
  return Math.min(Math.max(0, ...remainingUs), ELECTION_US_MAX)
}

/** True for an event that is set to run once, after more than `LONG_WAIT_US`. */
export function isLongOneShot({ event }: PendingEvent): boolean {
  return event.recurs === undefined && event.afterUs > LONG_WAIT_US
}

function toWakeup({ atUs, event: { actor, label } }: PendingEvent): Wakeup {
  return { atUs, name: actor === undefined ? label : `a timer of ${actor.name}` }
}

function earliest(wakeups: readonly Wakeup[]): Wakeup | undefined {
  return wakeups.toSorted((one, other) => one.atUs - other.atUs)[0]
}
