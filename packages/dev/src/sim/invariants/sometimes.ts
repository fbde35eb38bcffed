/**
 * What should come to pass in some world: the test of the test.
 *
 * A run in which no account was ever empty says nothing about empty accounts. `sometimes` names the
 * situations that a scenario means to reach; what no seed reached is told at the end.
 *
 * Invariants:
 *   M1. A sentence that was true once in a world is not looked at again in that world.
 *   M2. One that reads no database is looked at after each commit, and all are once more at the end.
 */
import type { Actor } from '../current-process.ts'
import { type Checks, lookedAt, NO_DETAIL, Reading } from './invariants.ts'
import type { DatabaseServer } from '../database/server.ts'

/** The hopes of one world. */
export class Hopes {
  readonly #servers: ReadonlyMap<string, DatabaseServer>
  readonly #observer: Actor
  readonly #open: Map<string, { readonly check: Checks[string]; reading: Reading | undefined }>
  readonly #reached: string[] = []
  readonly #whyNot = new Map<string, string>()

  constructor(options: {
    readonly checks: Checks
    readonly servers: ReadonlyMap<string, DatabaseServer>
    readonly observer: Actor
  }) {
    this.#servers = options.servers
    this.#observer = options.observer
    const open = Object.entries(options.checks).map(
      ([sentence, check]) => [sentence, { check, reading: undefined }] as const,
    )
    this.#open = new Map(open)
  }

  /** The sentences that were true at some moment, in the order in which they came true. */
  get reached(): readonly string[] {
    return this.#reached
  }

  /** What was wrong with each of the others when it was last looked at, where it says so. */
  get whyNot(): Readonly<Record<string, string>> {
    return Object.fromEntries(this.#whyNot)
  }

  /** Looks at those that may have come true since; the last time at all. */
  async look({ isLast }: { readonly isLast: boolean } = { isLast: false }): Promise<void> {
    for (const [sentence, hope] of this.#open) {
      const isUnmoved = hope.reading?.isStale() === false && hope.reading.reads.length > 0
      if (isUnmoved && !isLast) continue
      hope.reading = new Reading()
      // oxlint-disable-next-line no-await-in-loop -- in order, as every check.
      const detail = await lookedAt(hope.check, this.#servers, hope.reading, this.#observer)
      this.#whyNot.delete(sentence)
      if (detail === undefined) {
        this.#open.delete(sentence)
        this.#reached.push(sentence)
      } else if (detail !== NO_DETAIL) this.#whyNot.set(sentence, detail)
    }
  }
}
