/**
 * All sentences of a scenario in one world, and when they are looked at.
 *
 * Invariants:
 *   L1. None is looked at before the load has begun. What a load keeps in variables it makes anew when it
 *       begins; until then they are those of the world before.
 */
import type { Actor } from '../current-process.ts'
import type { Schedule } from '../time/scheduler.ts'
import type { DatabaseServer } from '../database/server.ts'
import type { SimulateOptions } from '../options.ts'
import { type Broken, Vigil } from './invariants.ts'
import { Hopes } from './sometimes.ts'

/** For how long a transaction may keep all sentences from being looked at, in µs: usual ones are over by then. */
const PATIENCE_US = 500_000

/** What a sentence says of the time at which it is true. */
type Tense = 'always' | 'settled' | 'eventually'

/** The sentences of one world. */
export class Sentences {
  readonly #servers: ReadonlyMap<string, DatabaseServer>
  readonly #vigils: Readonly<Record<Tense, Vigil>>
  readonly #hopes: Hopes
  #hasBegun = false
  readonly #schedule: Schedule
  /** Since when something that was committed has not been looked at. */
  #stirredAtUs: number | undefined

  constructor(
    { always = {}, settled = {}, eventually = {}, sometimes = {} }: SimulateOptions,
    world: {
      readonly servers: ReadonlyMap<string, DatabaseServer>
      readonly observer: Actor
      readonly schedule: Schedule
    },
  ) {
    this.#schedule = world.schedule
    this.#servers = world.servers
    this.#vigils = {
      always: new Vigil({ checks: always, ...world }),
      settled: new Vigil({ checks: settled, ...world }),
      eventually: new Vigil({ checks: eventually, ...world }),
    }
    this.#hopes = new Hopes({ checks: sometimes, ...world })
  }

  /** Those of `sometimes` that came true, and what was wrong with the others. */
  get hopes(): Pick<Hopes, 'reached' | 'whyNot'> {
    return this.#hopes
  }

  /** The load has begun, and run up to its first `await`. */
  begin(): void {
    this.#hasBegun = true
  }

  /** Something was committed, or lost. */
  stir(): void {
    this.#stirredAtUs ??= this.#schedule.nowUs
  }

  /** True if `look` has something to see: something was committed, and nothing is about to be. */
  get areDue(): boolean {
    if (!this.#hasBegun || this.#stirredAtUs === undefined) return false
    if (this.#isAtRest) return true
    const isLong = this.#schedule.nowUs - this.#stirredAtUs > PATIENCE_US
    return isLong && this.#vigils.always.hasSight
  }

  get #isAtRest(): boolean {
    return [...this.#servers.values()].every((server) => server.isAtRest)
  }

  /** Looks at what may have changed. Gives the first sentence that should always be true, and is not. */
  async look(): Promise<Broken | undefined> {
    if (!this.#isAtRest) return this.#vigils.always.dueInSight()
    this.#stirredAtUs = undefined
    await this.#hopes.look()
    return this.#vigils.always.due()
  }

  /** True if everything has come true that has time to. */
  async haveComeTrue(): Promise<boolean> {
    return (await this.#vigils.eventually.all()) === undefined
  }

  /** Looks at all of them once everything is over. Gives the first one that is not true. */
  async judge(): Promise<(Broken & { readonly tense: Tense }) | undefined> {
    await this.#hopes.look({ isLast: true })
    for (const tense of ['always', 'settled', 'eventually'] as const) {
      // oxlint-disable-next-line no-await-in-loop -- in order, so that the same one is found each time.
      const broken = await this.#vigils[tense].all()
      if (broken !== undefined) return { ...broken, tense }
    }
    return undefined
  }
}
