/**
 * Remembers when this process wrote each heartbeat, and thereby how stale a replica is.
 *
 * A replica that shows a beat has every commit that was acknowledged before that beat was sent. Both
 * times are on this process's monotonic clock, so clock skew does not matter. An idle primary and a
 * disconnected replica need no special case.
 */
import type { Beat } from './server-state.ts'

/** At the shortest interval, this covers more than the lag at which a replica is no longer used. */
const BEATS_MAX = 2_048

/** The recent beats of the primary, since its last start. */
export class BeatHistory {
  readonly #intervalMs: number
  #id: string | undefined
  #beats: { readonly beat: bigint; readonly sentMs: number }[] = []

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs
  }

  /** Records a committed beat. */
  record({ id, beat }: Pick<Beat, 'id' | 'beat'>, sentMs: number): void {
    // The counter goes back if the primary was restored from a snapshot.
    if (id !== this.#id || beat <= (this.#beats.at(-1)?.beat ?? 0n)) this.#beats = []
    this.#id = id
    if (this.#beats.push({ beat, sentMs }) > BEATS_MAX) this.#beats.shift()
  }

  /** Forgets all beats, so that no replica qualifies before it has a new one. */
  clear(): void {
    this.#beats = []
  }

  /**
   * Returns the most that a replica with this beat can be behind, in milliseconds. It is infinite if
   * the replica has no beat of this process, and so perhaps not its migrations either.
   */
  stalenessMs(seen: Beat | undefined, nowMs: number): number {
    return nowMs - (this.#beats[this.#indexOf(seen)]?.sentMs ?? -Infinity)
  }

  /**
   * Returns how long the oldest beat that a replica lacks has been waiting, in milliseconds. It does
   * not grow while the primary accepts no beats.
   */
  lagMs(seen: Beat | undefined, nowMs: number): number {
    const [missing, newest] = [this.#beats[this.#indexOf(seen) + 1], this.#beats.at(-1)]
    if (missing === undefined || newest === undefined) return 0
    return Math.min(nowMs, newest.sentMs + this.#intervalMs) - missing.sentMs
  }

  #indexOf(seen: Beat | undefined): number {
    if (seen === undefined || seen.id !== this.#id) return -1
    return this.#beats.findLastIndex(({ beat }) => beat <= seen.beat)
  }
}
