/**
 * The open streams of one end of a session, by their number.
 *
 * Intuition: numbers rise, and what is open is mostly what came last. So each stream lies in an array at the place
 * that its number says, and one that is still open when a newer one wants its place moves into a map.
 *
 * Invariants:
 *   T1. A stream is found from `add` to `remove`, and not after.
 *   T2. Whoever was removed is held by nothing here.
 *
 * Rejected: a map for all of them. Its table is replaced each few hundred calls, and V8 lets the former one point to the
 * next. Once one has grown old, everything that came after it is copied from heap to heap until the next full
 * collection: with 256 callers a sixth of the caller's time, and a third of all calls (bench/findings.md).
 */

/** More than nearly all sessions have open at once. */
const PLACES = 1_024

/** Streams that have their number themselves. */
export class Streams<Each extends { readonly stream: number }> {
  readonly #places: (Each | undefined)[] = Array.from({ length: PLACES }, () => undefined)
  readonly #moved = new Map<number, Each>()
  #size = 0

  /** How many there are. */
  get size(): number {
    return this.#size
  }

  get(stream: number): Each | undefined {
    const found = this.#places[stream % PLACES]
    return found?.stream === stream ? found : this.#moved.get(stream)
  }

  /** Adds one whose number none of the others has. */
  add(each: Each): void {
    const place = each.stream % PLACES
    const former = this.#places[place]
    if (former !== undefined) this.#moved.set(former.stream, former)
    this.#places[place] = each
    this.#size += 1
  }

  /** Removes it, if it is there. */
  remove({ stream }: Each): void {
    const place = stream % PLACES
    const isThere = this.#places[place]?.stream === stream
    if (isThere) this.#places[place] = undefined
    if (isThere || this.#moved.delete(stream)) this.#size -= 1
  }

  /** All of them, as they are now. */
  all(): readonly Each[] {
    return [...this.#moved.values(), ...this.#places.filter((each) => each !== undefined)]
  }
}
