/**
 * Keeps the overdue slots of a schedule whose times are replaced. The row's context remembers the old expression,
 * which applies up to the replacement. The new expression has no slots before that.
 */
import { isHoldfastError } from '../base/errors/error.ts'
import { Slots } from '../base/time/slots.ts'
import { epochMs } from '../db/sql-times.ts'
import { parseTiming, slotsOf } from '../model/schedules/timing.ts'

/** The previous times of a schedule. */
export interface ReplacedTiming {
  readonly cron: string
  readonly timeZone: string
  /** When they were replaced. */
  readonly untilMs: number
  /** The first slot of the current expression. */
  readonly resumesMs: number
}

/**
 * The fields to add to the context when the row `excluded` replaces the row `stored`. After several replacements, only
 * the oldest expression that still has a due slot is kept, which bounds the size of the row.
 */
export const REPLACED_TIMING_SQL: string = `jsonb_strip_nulls(jsonb_build_object('replaced', case
  when (stored.cron, stored.time_zone) = (excluded.cron, excluded.time_zone) then stored.context->'replaced'
  when ${epochMs('stored.slot_at')} <= (stored.context->'replaced'->>'untilMs')::float8
    then (stored.context->'replaced') || jsonb_build_object('resumesMs', ${epochMs('excluded.slot_at')})
  else jsonb_build_object(
    'cron', stored.cron,
    'timeZone', stored.time_zone,
    'untilMs', ${epochMs('clock_timestamp()')},
    'resumesMs', ${epochMs('excluded.slot_at')}
  )
end))`

/** The slots of a replaced expression, followed by those of the current one. */
export class JoinedSlots extends Slots {
  readonly #replaced: ReplacedTiming
  readonly #previous: Slots | undefined
  readonly #current: Slots

  constructor(name: string, replaced: ReplacedTiming, current: Slots) {
    super()
    this.#replaced = replaced
    this.#current = current
    try {
      this.#previous = slotsOf({ ...parseTiming(replaced), name })
    } catch (error) {
      // Replacing an expression that cannot be evaluated must repair the schedule.
      if (!isHoldfastError(error)) throw error
    }
  }

  nextAfter(timeMs: number): number {
    const { untilMs, resumesMs } = this.#replaced
    const previousMs = this.#previous?.nextAfter(timeMs) ?? Infinity
    const currentMs = timeMs < resumesMs ? resumesMs : this.#current.nextAfter(timeMs)
    return previousMs <= untilMs ? Math.min(previousMs, currentMs) : currentMs
  }
}
