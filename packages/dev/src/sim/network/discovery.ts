/**
 * A simulated directory: says where the instances of a service are, as a name server or a registry does.
 *
 * Intuition: a directory is a service like any other. Now and then it is silent, knows nobody or forgets
 * most, and whoever believed that at once would lose neighbours that are well. So the processes of a
 * simulation ask it through the very `Topology` that production runs.
 *
 * Invariants:
 *   D1. Unless a fault befalls the answer, it names every instance.
 *   D2. It is asked for services with several instances; the only one of a service has an address that
 *       everybody was told.
 */
import type { Located, Lookup } from 'holdfast/internal'
import { never } from '../current-process.ts'
import { chance } from '../prng.ts'
import type { Faults } from '../faults/fault.ts'
import type { Incarnation } from '../process/process.ts'
import type { Schedule } from '../time/scheduler.ts'

/** A question and its answer take so long, in µs. */
const ANSWER_US = { min: 300, max: 5_000 }

/** Where each service is, for all processes of one world. */
export class Directory {
  readonly #seed: number
  readonly #schedule: Schedule
  readonly #faults: Faults
  readonly #origins: ReadonlyMap<string, readonly string[]>
  readonly #ordinals = new Map<string, number>()

  constructor(options: {
    readonly seed: number
    readonly schedule: Schedule
    readonly faults: Faults
    /** Those of each service that has several instances. */
    readonly origins: ReadonlyMap<string, readonly string[]>
  }) {
    this.#seed = options.seed
    this.#schedule = options.schedule
    this.#faults = options.faults
    this.#origins = options.origins
  }

  /** What one process may ask: where its neighbours are. */
  lookupsOf(by: Incarnation): ReadonlyMap<string, Lookup> {
    return new Map(
      [...this.#origins]
        .filter(([name]) => name !== by.process.service)
        .map(([name, all]) => [name, async () => this.#lookUp(by, name, all)]),
    )
  }

  #lookUp(by: Incarnation, name: string, origins: readonly string[]): Promise<Located> {
    const way = `${by.process.name}>${name}`
    const ordinal = this.#ordinals.get(way) ?? 0
    this.#ordinals.set(way, ordinal + 1)
    const said = this.#faults.fires('dns-flicker', way, ordinal)
      ? forgetful(origins, chance(this.#seed, `forgotten ${way}`, ordinal))
      : origins
    if (said === undefined) return never()
    const { min, max } = ANSWER_US
    const afterUs = min + (max - min) * chance(this.#seed, `lookup ${way}`, ordinal)
    return new Promise((resolve) => {
      const run = (): void => resolve({ origins: said })
      this.#schedule.at({ afterUs, actor: by, label: `lookup ${way}#${ordinal}`, run })
    })
  }
}

/** Nothing at all, nobody, or one of them: a third each. */
function forgetful(origins: readonly string[], at: number): readonly string[] | undefined {
  if (at < 1 / 3) return undefined
  if (at < 2 / 3) return []
  const index = Math.floor((3 * at - 2) * origins.length)
  return origins.slice(index, index + 1)
}
