/**
 * The times at which a schedule is due, which users know as occurrences. The code calls them slots, as the stored
 * columns do. Nothing here reads a clock.
 *
 * Invariants:
 *   slots-are-fixed-instants: The slots of a schedule are one fixed set of instants: `nextAfter` returns the first one
 *     after its argument, wherever the search starts.
 *   slot-search-is-logarithmic: The work to find the most recent slots grows with the logarithm of the period searched.
 */
import { HoldfastError } from '../errors/error.ts'

const BACKFILL_SLOTS_MAX = 1_000

/** Instants that are at least a second apart. All times are in milliseconds since the Unix epoch. */
export abstract class Slots {
  /** Returns the first slot after `timeMs`. */
  abstract nextAfter(timeMs: number): number

  /**
   * Considers `firstMs` and the later slots up to `untilMs`, and returns the oldest of the `count`
   * most recent ones.
   */
  oldestOfLast(count: number, firstMs: number, untilMs: number): number {
    // A backlog is usually short, or only just too long. Listing it is then cheaper than a search.
    const listed = [firstMs]
    for (let slotMs = firstMs; listed.length <= 2 * count; listed.push(slotMs)) {
      slotMs = this.nextAfter(slotMs)
      if (slotMs > untilMs) return listed.at(-count) ?? firstMs
    }
    // There are at least `count` slots after `lowMs` and fewer after `highMs`. Slots are at least
    // a second apart.
    let [lowMs, highMs] = [firstMs, untilMs]
    while (highMs - lowMs > 1_000) {
      const middleMs = Math.floor((lowMs + highMs) / 2)
      if (this.#hasSlots(count, middleMs, untilMs)) lowMs = middleMs
      else highMs = middleMs
    }
    return this.nextAfter(lowMs)
  }

  /**
   * Returns the slots of a period, including both of its ends, that are not after `untilMs`.
   *
   * @throws HF_USAGE (effect none) if there are none, or too many.
   */
  toBackfill(
    { fromMs, toMs }: { readonly fromMs: number; readonly toMs: number },
    untilMs: number,
  ): readonly number[] {
    const slots: number[] = []
    let slotMs = this.nextAfter(fromMs - 1)
    while (slotMs <= Math.min(toMs, untilMs) && slots.length <= BACKFILL_SLOTS_MAX) {
      slots.push(slotMs)
      slotMs = this.nextAfter(slotMs)
    }
    if (slots.length > 0 && slots.length <= BACKFILL_SLOTS_MAX) return slots
    throw new HoldfastError('HF_USAGE', {
      ...(slots.length === 0 && { fix: 'Check that `from` is before `to`, and in the past.' }),
      detail: `a backfill needs 1 to ${BACKFILL_SLOTS_MAX} past occurrences, but this period has ${slots.length === 0 ? 'none' : 'more'}`,
    })
  }

  #hasSlots(count: number, afterMs: number, untilMs: number): boolean {
    let slotMs = afterMs
    for (let found = 0; found < count && slotMs <= untilMs; found += 1)
      slotMs = this.nextAfter(slotMs)
    return slotMs <= untilMs
  }
}

/** The multiples of an interval since the Unix epoch, which depend on neither the process nor its start. */
export class IntervalSlots extends Slots {
  readonly #everyMs: number

  /** `everyMs` is a whole number of seconds. */
  constructor(everyMs: number) {
    super()
    this.#everyMs = everyMs
  }

  nextAfter(timeMs: number): number {
    return (Math.floor(timeMs / this.#everyMs) + 1) * this.#everyMs
  }
}
