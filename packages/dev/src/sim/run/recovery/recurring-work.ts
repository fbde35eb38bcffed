/**
 * Decides which recurring work interrupts a skip, so that it runs on time.
 *
 * Recurring work is a schedule or a `setInterval`. It runs on time if it recurs only a few times
 * before the awaited timer. Otherwise the skip is an outage for it: it becomes due once, late, when
 * the skip ends. The cost of a wait is therefore bounded, however long the wait is.
 */
import type { DurableTimer } from './durable-timers.ts'

const HOUR_US = 3_600_000_000

/** The most runs in one wait. A daily schedule runs on time for a month. */
const RUNS_MAX = { hourlyOrSlower: 32, faster: 5 }

/**
 * An interval always runs on time during a wait of at most this length. A program may use it to
 * poll for work whose due time the simulator cannot see.
 */
const INTERVAL_WAIT_US = 600_000_000

/**
 * The number of gaps between slots from which a schedule's period is estimated. One is too few for
 * a schedule such as `0,5 9 * * *`.
 */
const GAPS_MIN = 2

/** How late a slot that was not missed can be observed, which allows for a fault window. */
const LATE_US_MAX = 120_000_000

/** Returns true if work with this period runs on time during a wait of `waitUs`. */
export function isFewRuns(periodUs: number, waitUs: number): boolean {
  return waitUs / periodUs <= (periodUs >= HOUR_US ? RUNS_MAX.hourlyOrSlower : RUNS_MAX.faster)
}

/** Returns true if a `setInterval` with this period runs on time during a wait of `waitUs`. */
export function isIntervalOnTime(periodUs: number, waitUs: number): boolean {
  return waitUs <= INTERVAL_WAIT_US || isFewRuns(periodUs, waitUs)
}

/** The slots of one schedule that have been observed. */
interface Slots {
  readonly slotMs: number
  readonly gaps: number
  readonly gapsUs: number
}

/** Estimates the period of each schedule from its slots, so that it need not parse cron. */
export class SchedulePeriods {
  readonly #slots = new Map<string, Slots>()

  /** Records a schedule's next slot. */
  observe(schedule: DurableTimer, nowUs: number): void {
    const { slotMs, atUs } = schedule
    const slots = this.#slots.get(keyOf(schedule)) ?? { slotMs, gaps: 0, gapsUs: 0 }
    // After a skip, the distance from the previous slot includes the slots that were missed.
    const gapUs = Math.min((slotMs - slots.slotMs) * 1_000, Math.max(0, atUs - nowUs) + LATE_US_MAX)
    this.#slots.set(
      keyOf(schedule),
      gapUs > 0 ? { slotMs, gaps: slots.gaps + 1, gapsUs: slots.gapsUs + gapUs } : slots,
    )
  }

  /** Returns true if the schedule's next slot runs on time during a wait of `waitUs`. */
  isOnTime(schedule: DurableTimer, waitUs: number): boolean {
    const slots = this.#slots.get(keyOf(schedule))
    if (slots === undefined || slots.gaps < GAPS_MIN) return true
    return isFewRuns(slots.gapsUs / slots.gaps, waitUs)
  }
}

function keyOf({ database, name }: DurableTimer): string {
  return `${database} ${name}`
}
