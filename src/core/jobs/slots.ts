/**
 * Decides what a due schedule does. It does no I/O, and all times are those of the database.
 */
import type { Slots } from '../base/time/slots.ts'
import type { Schedule } from '../model/schedules/schedule.ts'
import type { StoredSchedule } from './stored-schedules.ts'

type Policy = Pick<Schedule, 'missed' | 'maxCatchUp'>

/** The slot to enqueue, if any, and the schedule's next state. */
export interface SlotDecision {
  readonly enqueueMs?: number
  /** The slots from `fromMs` until before `beforeMs` become failed work. */
  readonly gap?: { readonly fromMs: number; readonly beforeMs: number }
  readonly slotMs: number
  readonly nextMs: number
}

/** With `missed: 'skip'`, a slot must be enqueued within this time. */
const LATENESS_MS_MAX = 60_000

/** Bounds the delay before a schedule checks its unfinished job again, which is a quarter of that job's age. */
const RECHECK_MS = { min: 100, max: 60_000 }

/**
 * Applies the policy for missed slots. A slot that is enqueued beside an unfinished job replaces it. With
 * `missed: 'all'`, that happens only when more than `maxCatchUp` slots wait, and the replaced slot counts as missed.
 */
export function decideSlot(
  slots: Slots,
  state: Pick<StoredSchedule, 'slotMs' | 'lastSlotMs' | 'nowMs' | 'unfinished'>,
  { missed, maxCatchUp }: Policy,
): SlotDecision {
  const { nowMs, unfinished } = state
  const lastSlotMs = state.lastSlotMs ?? 0
  const keepsAll = missed === 'all'
  const dueMs = slots.oldestOfLast(maxCatchUp, state.slotMs, nowMs)
  const fromMs = state.slotMs > lastSlotMs ? state.slotMs : slots.nextAfter(lastSlotMs)
  const gap = keepsAll && fromMs < dueMs ? { gap: { fromMs, beforeMs: dueMs } } : undefined
  const mayReplace = !keepsAll || (gap !== undefined && unfinished?.hasCheckpoint === false)
  if (unfinished !== null && !(unfinished.isRetrying && mayReplace)) {
    const waitMs = Math.min(Math.max(unfinished.ageMs / 4, RECHECK_MS.min), RECHECK_MS.max)
    const nextMs = Math.min(nowMs + waitMs, slots.nextAfter(nowMs))
    return { ...gap, slotMs: gap === undefined ? state.slotMs : dueMs, nextMs }
  }
  const slotMs = slots.nextAfter(Math.max(dueMs, lastSlotMs))
  const next = { ...gap, slotMs, nextMs: slotMs > nowMs ? slotMs : nowMs + RECHECK_MS.min }
  const isTooLate = missed === 'skip' && nowMs - dueMs > LATENESS_MS_MAX
  return isTooLate || dueMs <= lastSlotMs ? next : { ...next, enqueueMs: dueMs }
}
