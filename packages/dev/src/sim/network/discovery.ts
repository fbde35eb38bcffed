/**
 * Simulated service discovery, which returns the instances of a service as DNS would.
 *
 * Discovery can fail like any other service: it may not respond, return no instances, or omit most
 * of them. A client that trusted such a result immediately would drop healthy endpoints. Simulated
 * processes therefore resolve endpoints with the same code that runs in production.
 *
 * Invariants:
 *   lookup-returns-every-instance: A lookup returns every instance unless a fault is injected.
 *   single-instance-has-static-address: Only services with several instances are looked up. A service with one instance
 *     has a static address.
 */
import type { LookupResult, Lookup } from 'holdfast/internal'
import { never } from '../kernel/current-process.ts'
import { randomFor } from '../kernel/prng.ts'
import type { Faults } from '../kernel/faults/fault.ts'
import type { Incarnation } from '../kernel/process.ts'
import type { Scheduler } from '../kernel/scheduler.ts'

/** The round-trip time of a lookup, in microseconds. */
const LOOKUP_US = { min: 300, max: 5_000 }

/** Service discovery for all processes in one run. */
export class SimulatedDiscovery {
  readonly #seed: number
  readonly #scheduler: Scheduler
  readonly #faults: Faults
  readonly #origins: ReadonlyMap<string, readonly string[]>
  readonly #ordinals = new Map<string, number>()

  constructor(options: {
    readonly seed: number
    readonly scheduler: Scheduler
    readonly faults: Faults
    /** The origins of each service that has several instances. */
    readonly origins: ReadonlyMap<string, readonly string[]>
  }) {
    this.#seed = options.seed
    this.#scheduler = options.scheduler
    this.#faults = options.faults
    this.#origins = options.origins
  }

  /** Returns a lookup function for every other service that has several instances. */
  createLookups(caller: Incarnation): ReadonlyMap<string, Lookup> {
    return new Map(
      [...this.#origins]
        .filter(([name]) => name !== caller.process.service)
        .map(([name, all]) => [name, async () => this.#lookUp(caller, name, all)]),
    )
  }

  #lookUp(caller: Incarnation, name: string, origins: readonly string[]): Promise<LookupResult> {
    const link = `${caller.process.name}>${name}`
    const ordinal = Math.max(this.#ordinals.get(link) ?? 0, this.#faults.firstOrdinal)
    this.#ordinals.set(link, ordinal + 1)
    const result = this.#faults.maybeInject('discovery-flap', link, ordinal)
      ? pickFaultyResult(origins, randomFor(this.#seed, `forgotten ${link}`, ordinal))
      : origins
    if (result === undefined) return never()
    const { min, max } = LOOKUP_US
    const afterUs = min + (max - min) * randomFor(this.#seed, `lookup ${link}`, ordinal)
    return new Promise((resolve) => {
      const run = (): void => resolve({ origins: result })
      this.#scheduler.at({ afterUs, actor: caller, label: `lookup ${link}#${ordinal}`, run })
    })
  }
}

/** Returns no response (`undefined`), an empty list or a single origin, with equal probability. */
function pickFaultyResult(
  origins: readonly string[],
  random: number,
): readonly string[] | undefined {
  if (random < 1 / 3) return undefined
  if (random < 2 / 3) return []
  const index = Math.floor((3 * random - 2) * origins.length)
  return origins.slice(index, index + 1)
}
