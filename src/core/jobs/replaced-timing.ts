/**
 * Keeps the overdue slots of a schedule whose times are replaced. The row's context remembers each old expression,
 * which applies up to its replacement. The new expression has no slots before that.
 */
import { isHoldfastError } from '../base/errors/error.ts'
import { Slots } from '../base/time/slots.ts'
import { epochMs } from '../db/sql-times.ts'
import { parseTiming, slotsOf } from '../model/schedules/timing.ts'

/** The slots of one expression from the slot `fromMs` up to and including `untilMs`. */
export interface SlotRange {
  readonly cron: string
  readonly timeZone: string
  readonly fromMs: number
  readonly untilMs: number
}

/** The previous times of a schedule. Its own expression is the oldest, and `untilMs` is when that was replaced. */
export interface ReplacedTiming extends Omit<SlotRange, 'fromMs'> {
  /** The expressions between the oldest and the current one, in order. Version 0.4 ignores them. */
  readonly later?: readonly SlotRange[]
  /** The first slot of the current expression. */
  readonly resumesMs: number
}

const REPLACED = `(stored.context->'replaced')`
const SLOT_MS = epochMs('stored.slot_at')
const NOW_MS = epochMs('clock_timestamp()')

/** True if a replaced expression of the row `stored` may still have a due slot. */
export const HAS_REPLACED_SLOT_SQL: string = `${SLOT_MS} <= coalesce(
  ${REPLACED}->'later'-> -1 ->>'untilMs',
  ${REPLACED}->>'untilMs'
)::float8`

/** Adds the stored expression to `later`. Only those with a due slot are kept, which bounds the size of the row. */
const LATER_SQL = `(
  select coalesce(jsonb_agg(timing order by position), '[]')
  from jsonb_array_elements(coalesce(${REPLACED}->'later', '[]') || jsonb_build_object(
    'cron', stored.cron,
    'timeZone', stored.time_zone,
    'fromMs', ${REPLACED}->'resumesMs',
    'untilMs', ${NOW_MS}
  )) with ordinality as later(timing, position)
  where (timing->>'untilMs')::float8 >= greatest((timing->>'fromMs')::float8, ${SLOT_MS})
)`

/** The fields to add to the context when the row `excluded` replaces the row `stored`. */
export const REPLACED_TIMING_SQL: string = `jsonb_strip_nulls(jsonb_build_object('replaced', case
  when (stored.cron, stored.time_zone) = (excluded.cron, excluded.time_zone) then ${REPLACED}
  when ${HAS_REPLACED_SLOT_SQL}
    then ${REPLACED} || jsonb_build_object('later', ${LATER_SQL}, 'resumesMs', ${epochMs('excluded.slot_at')})
  else jsonb_build_object(
    'cron', stored.cron,
    'timeZone', stored.time_zone,
    'untilMs', ${NOW_MS},
    'resumesMs', ${epochMs('excluded.slot_at')}
  )
end))`

/** Returns the slots of a stored expression. @throws HF_DECLARATION_INVALID */
export function slotsOfStored(name: string, stored: Pick<SlotRange, 'cron' | 'timeZone'>): Slots {
  return slotsOf({ ...parseTiming(stored), name })
}

/** A stored expression, and those that it has replaced. */
export interface StoredTiming extends Pick<SlotRange, 'cron' | 'timeZone'> {
  readonly replaced: ReplacedTiming | null
}

/** The slots of the replaced expressions, followed by those of the current one. */
export class JoinedSlots extends Slots {
  readonly #parts: readonly { readonly range: SlotRange; readonly slots: Slots }[]

  /** @throws HF_DECLARATION_INVALID if the current expression cannot be evaluated. */
  constructor(name: string, { cron, timeZone, replaced }: StoredTiming) {
    super()
    const current = { cron, timeZone, fromMs: replaced?.resumesMs ?? 0, untilMs: Infinity }
    const previous =
      replaced === null ? [] : [{ ...replaced, fromMs: 0 }, ...(replaced.later ?? [])]
    this.#parts = [...previous, current].flatMap((range) => {
      try {
        return { range, slots: slotsOfStored(name, range) }
      } catch (error) {
        // Replacing an expression that cannot be evaluated must repair the schedule.
        if (range === current || !isHoldfastError(error)) throw error
        return []
      }
    })
  }

  nextAfter(timeMs: number): number {
    let nextMs = Infinity
    for (const { range, slots } of this.#parts) {
      if (range.untilMs <= timeMs || range.fromMs >= nextMs) continue
      const slotMs = timeMs < range.fromMs ? range.fromMs : slots.nextAfter(timeMs)
      if (slotMs <= range.untilMs) nextMs = Math.min(nextMs, slotMs)
    }
    return nextMs
  }

  /** Returns the slots from `fromMs` until before `beforeMs`, by expression. Each range ends with its last slot. */
  toRanges(fromMs: number, beforeMs: number): SlotRange[] {
    const ranges: SlotRange[] = []
    let afterMs = fromMs - 1
    for (const { range, slots } of this.#parts) {
      const firstMs = afterMs < range.fromMs ? range.fromMs : slots.nextAfter(afterMs)
      const untilMs = Math.min(range.untilMs, beforeMs - 1)
      if (firstMs > untilMs) continue
      afterMs = slots.oldestOfLast(1, firstMs, untilMs)
      ranges.push({ cron: range.cron, timeZone: range.timeZone, fromMs: firstMs, untilMs: afterMs })
    }
    return ranges
  }
}
