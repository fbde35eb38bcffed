/**
 * Decides which occurrences of the schedules one `advance` stops for. Each takes real time to simulate, so their number
 * has a limit.
 *
 * Invariant:
 *   advance-drops-no-slot-by-default: Every slot runs on time, unless its schedule is over the limit. `advance` then
 *     throws, or skips the remaining slots if the schedule's option `missed` says that they may be dropped.
 */
import { slotsOfStored } from 'holdfast/internal'
import type { DurableTimer, TimerSchedule } from '../recovery/durable-timers.ts'

/** The most slots of one schedule in one `advance`. A schedule that is due every minute has 1,440 in a day. */
const SLOTS_MAX = 1_500

/** The slots that run before the limit is checked, because a schedule may be paused or removed by then. */
const UNCHECKED_SLOTS = 100

/** The slots that one `advance` has met. */
export class SlotBudget {
  readonly #targetUs: number
  readonly #seen = new Map<string, Set<number>>()
  readonly #isWithinLimit = new Map<string, boolean>()

  constructor(targetUs: number) {
    this.#targetUs = targetUs
  }

  /** Returns false if a skip may pass the timer. @throws if a schedule that drops nothing is over the limit. */
  isOnTime(timer: DurableTimer): boolean {
    if (!timer.isRecurring) return true
    const key = `${timer.database} ${timer.name}`
    const seen = this.#seen.getOrInsertComputed(key, () => new Set()).add(timer.slotMs)
    if (seen.size <= UNCHECKED_SLOTS) return true
    const { schedule } = timer
    if (schedule === undefined) return false
    if (this.#isWithinLimit.getOrInsertComputed(key, () => this.#fits(timer, schedule))) return true
    if (schedule.mayDrop) return false
    throw new Error(
      `the schedule of '${schedule.name}' is due more than ${SLOTS_MAX} times in this \`advance\`, which would take ` +
        'too long to run. Advance in shorter steps, or leave the schedule out of this test. If only its latest ' +
        "occurrence matters, give it `missed: 'latest'`",
    )
  }

  #fits({ slotMs, atUs }: DurableTimer, schedule: TimerSchedule): boolean {
    const slots = slotsOfStored(schedule.name, schedule)
    const untilMs = slotMs + (this.#targetUs - atUs) / 1_000
    let nextMs = slotMs
    for (let count = UNCHECKED_SLOTS; count < SLOTS_MAX && nextMs <= untilMs; count += 1)
      nextMs = slots.nextAfter(nextMs)
    return nextMs > untilMs
  }
}
