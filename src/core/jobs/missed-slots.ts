/**
 * Describes the slots that a schedule has missed and may not drop (ADR 0143). It does no I/O.
 *
 * One failed job or run stands for all of them. It is that of the first slot, and its context lists the others.
 * `missed-store.ts` stores it, and `catch-up.ts` runs the slots after a retry.
 */
import { formatTimestamp } from '../base/world/timestamp.ts'
import { type SlotRange, slotsOfStored } from './replaced-timing.ts'

/** The schedule from which the idempotency keys of slots, and the IDs of their runs, are derived. */
export interface SlotSource {
  readonly service: string | undefined
  readonly name: string
  readonly tenant: string
  readonly id: string
  readonly bucket: number
  /** Set if the slots start a workflow. `name` is that of its job. */
  readonly run: { readonly name: string; readonly idPrefix: string } | undefined
}

/** The field `missed` of a job's context. */
export interface MissedSlots {
  readonly source: SlotSource
  /** In order, and never empty. The first slot is that of the job itself. */
  readonly ranges: readonly SlotRange[]
  /** The ID of the job of the previous slot, while the job waits for it. */
  readonly after?: string | undefined
}

/** Bounds the size of a context. A schedule whose work always outlasts its period leaves a gap after every run. */
export const RANGES_MAX = 200

/** True for a row of `hf.job` that stands for missed slots. */
export const HAS_MISSED_SLOTS_SQL = `(context->'missed' is not null)`

/**
 * Adds ranges in the order of time, and merges those that have no other slot between them. A slot whose job was
 * replaced can precede slots that were missed while that job ran.
 */
export function joinRanges(
  name: string,
  known: readonly SlotRange[],
  added: readonly SlotRange[],
): SlotRange[] {
  const sorted = [...known, ...added].toSorted((one, other) => one.fromMs - other.fromMs)
  const ranges: SlotRange[] = []
  for (const [index, range] of sorted.entries()) {
    const last = ranges.at(-1)
    // Evaluating an expression is slow, and the known ranges are merged already.
    const isNewPair = added.some((each) => each === range || each === sorted[index - 1])
    const isAdjacent =
      isNewPair &&
      last?.cron === range.cron &&
      last.timeZone === range.timeZone &&
      slotsOfStored(name, last).nextAfter(last.untilMs) === range.fromMs
    if (isAdjacent) ranges.splice(-1, 1, { ...last, untilMs: range.untilMs })
    else ranges.push(range)
  }
  return ranges
}

/** Returns the slots after the first one, if there are any. @throws HF_DECLARATION_INVALID */
export function withoutFirst({ source, ranges }: MissedSlots): MissedSlots | undefined {
  const [first, ...others] = ranges
  if (first === undefined) return undefined
  const fromMs = slotsOfStored(source.name, first).nextAfter(first.fromMs)
  const rest = fromMs <= first.untilMs ? [{ ...first, fromMs }, ...others] : others
  return rest.length === 0 ? undefined : { source, ranges: rest }
}

/** Returns the slot of the job that stands for the missed ones. */
export function firstSlotOf({ ranges }: MissedSlots): number {
  return ranges[0]?.fromMs ?? 0
}

/** Returns the error of the job that stands for the missed slots. */
export function describeMissed(missed: MissedSlots): string {
  const from = formatTimestamp(firstSlotOf(missed))
  const until = formatTimestamp(missed.ranges.at(-1)?.untilMs ?? 0)
  if (from === until)
    return `The schedule has missed the occurrence of ${from}. Retry this to run it, or dismiss it`
  const exception = missed.ranges.length > 1 ? ', apart from any that have run' : ''
  return (
    `The schedule has missed the occurrences from ${from} to ${until}${exception}. ` +
    'Retry this to run them in order, or dismiss it'
  )
}
