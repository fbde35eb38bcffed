/**
 * The trace of one run: everything that happened, in order, and its hash.
 *
 * The hash is what two runs of one seed are compared by, so it takes in every line, kept or not.
 *
 * Invariants:
 *   L1. Two runs with the same lines have the same hash; a hash covers the order, too.
 *   L2. Of more than `LINES_MAX` lines the first half is kept, and at least a quarter as the latest; between
 *       them the faults, and a line that says so.
 */
import { fnv1aStep, fnv1aString, FNV_OFFSET_BASIS } from 'holdfast/internal'
import { mix, TWO_TO_32 } from './prng.ts'

/** Lines that one run keeps at most; a run of a few seconds writes some thousand. */
const LINES_MAX = 200_000

/** What is left out at once when there are more, and how many faults of it are kept at most. */
const LEFT_OUT = { from: LINES_MAX / 2, lines: LINES_MAX / 4, faultsMax: LINES_MAX / 8 }

/** One thing that happened. */
export interface Step {
  readonly atUs: number
  /** A process such as `orders#2`, an edge's request `orders>payments#4`, or `*` for the world itself. */
  readonly who: string
  readonly kind: string
  readonly detail: string
}

/** One line for each thing that happened. */
export class Trace {
  readonly #kept: Step[] | undefined
  #low = FNV_OFFSET_BASIS
  #high = 0x9747b28c
  #count = 0

  constructor({ keeps }: { readonly keeps: boolean }) {
    this.#kept = keeps ? [] : undefined
  }

  /** Takes in one line. `who` is a process such as `orders#2`, an edge, or `*` for the world itself. */
  add(atUs: number, who: string, kind: string, detail: string): void {
    this.#count += 1
    // All of the instant, which is a fraction: two runs may differ in nothing else.
    this.#absorb(atUs)
    this.#absorb(atUs / TWO_TO_32)
    this.#absorb((atUs % 1) * TWO_TO_32)
    this.#absorb(fnv1aString(who))
    this.#absorb(fnv1aString(kind))
    this.#absorb(fnv1aString(detail))
    if (this.#kept === undefined) return
    if (this.#kept.length === LINES_MAX) thinOut(this.#kept)
    this.#kept.push({ atUs, who, kind, detail })
  }

  /** The lines in fixed columns (ms, who, what, detail), if they are kept. */
  get lines(): readonly string[] | undefined {
    return this.#kept?.map(lineOf)
  }

  /** The same as values. */
  get steps(): readonly Step[] | undefined {
    return this.#kept
  }

  /** 64 bits over all lines, as hexadecimal digits. */
  get hash(): string {
    return digits(this.#low) + digits(this.#high ^ this.#count)
  }

  /** Takes in the 32 lowest bits of the whole part. */
  #absorb(word: number): void {
    this.#low = fnv1aStep(this.#low, word)
    const high = Math.imul(this.#high ^ word, 0x5bd1e995)
    this.#high = high ^ (high >>> 15)
  }
}

/** Makes room in the middle: a long run begins with what went wrong, and ends with what came of it (L2). */
function thinOut(steps: Step[]): void {
  const { from, lines, faultsMax } = LEFT_OUT
  const old = steps.slice(from, from + lines)
  const faults = old.filter(({ kind }) => kind === 'fault').slice(-faultsMax)
  const detail = 'all but the faults, for a while'
  steps.splice(
    from,
    lines,
    { atUs: old[0]?.atUs ?? 0, who: '*', kind: 'left out', detail },
    ...faults,
  )
}

function lineOf({ atUs, who, kind, detail }: Step): string {
  const time = (atUs / 1000).toFixed(3).padStart(12)
  return `${time}  ${who.padEnd(20)} ${kind.padEnd(10)} ${detail}`
}

function digits(part: number): string {
  return mix(part).toString(16).padStart(8, '0')
}
