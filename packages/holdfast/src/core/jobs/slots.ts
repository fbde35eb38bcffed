/**
 * Decides what a due schedule does. It does no I/O, and all times are those of the database.
 */
import type { Slots } from '../base/time/slots.ts'
import type { Schedule } from '../model/schedules/schedule.ts'
import type { StoredSchedule } from './schedule-store.ts'

type Policy = Pick<Schedule, 'missed' | 'maxCatchUp'>

/** The slot to enqueue, if any, and the schedule's next state. */
export interface SlotDecision {
  readonly enqueueMs?: number
  readonly slotMs: number
  readonly nextMs: number
}

/** With `missed: 'skip'`, a slot must be enqueued within this time. */
const LATENESS_MS_MAX = 60_000

/** Bounds the delay before a schedule checks its unfinished job again, which is a quarter of that job's age. */
const RECHECK_MS = { min: 100, max: 60_000 }

/** Applies the policy for missed slots. A slot that is enqueued beside an unfinished job replaces it. */
export function decideSlot(
  slots: Slots,
  state: Pick<StoredSchedule, 'slotMs' | 'lastSlotMs' | 'nowMs' | 'unfinished'>,
  { missed, maxCatchUp }: Policy,
): SlotDecision {
  const { lastSlotMs, nowMs, unfinished } = state
  if (unfinished !== null && (missed === 'all' || !unfinished.isRetrying)) {
    const waitMs = Math.min(Math.max(unfinished.ageMs / 4, RECHECK_MS.min), RECHECK_MS.max)
    return { slotMs: state.slotMs, nextMs: Math.min(nowMs + waitMs, slots.nextAfter(nowMs)) }
  }
  const dueMs = slots.oldestOfLast(maxCatchUp, state.slotMs, nowMs)
  const slotMs = slots.nextAfter(Math.max(dueMs, lastSlotMs ?? 0))
  const next = { slotMs, nextMs: slotMs > nowMs ? slotMs : nowMs + RECHECK_MS.min }
  const isTooLate = missed === 'skip' && nowMs - dueMs > LATENESS_MS_MAX
  return isTooLate || dueMs <= (lastSlotMs ?? 0) ? next : { ...next, enqueueMs: dueMs }
}
