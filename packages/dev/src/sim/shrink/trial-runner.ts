/**
 * Runs of one seed with less and less, and what was learnt from each.
 *
 * Invariants:
 *   A1. What follows from a run that passed is not run: a fault that would not fire changes nothing.
 *   A2. What was tried in vain is not run again.
 */
import type { System } from 'holdfast/internal'
import { halved } from '../faults/fault.ts'
import type { SeedResult, SimulateWith, Violation } from '../options.ts'
import { simulateEach } from '../simulate.ts'
import type { Part } from './repro-token.ts'

/** Runs that shrinking may take. */
const RUNS_MAX = 80

/** Events that the runs may have once another check has failed, too: then there is another way to a short story. */
const EVENTS_BESIDE_MAX = 8_000

/** A run of which the outcome is known. */
interface Tried {
  readonly part: Part
  readonly result: SeedResult
}

/** Runs of one seed with less and less. */
export class Attempt {
  runs = 0
  /** Clients that there are, if any run was made. */
  clients = 0
  smallest: SeedResult | undefined
  aside: Violation | undefined
  readonly #system: System
  readonly #options: SimulateWith
  readonly #violation: Violation
  readonly #passed: Tried[] = []
  readonly #inVain = new Set<string>()
  #failed: Tried | undefined
  #isDivisible = true
  #eventsLeft = Infinity

  constructor(system: System, options: SimulateWith, violation: Violation) {
    this.#system = system
    this.#options = options
    this.#violation = violation
  }

  /** From now on the runs may have so many events. */
  boundEvents(max: number): void {
    this.#eventsLeft = max
  }

  /** The faults that fired, if the same check fails with this part. Remembers the last such run. */
  async involved(part: Part): Promise<readonly string[] | undefined> {
    if (this.#isKnownToPass(part.faults)) return undefined
    const result = await this.#failing(part)
    if (result === undefined) return undefined
    this.smallest = result
    const fired = new Set(result.faultsFired)
    return part.faults.filter((name) => fired.has(name))
  }

  /** True if leaving out any one of the part's faults was shown not to fail. A skipped run shows nothing. */
  isMinimal(part: Part): boolean {
    return part.faults.every((_, index) => {
      const faults = part.faults.toSpliced(index, 1)
      return this.#isKnownToPass(faults) || this.#inVain.has(JSON.stringify({ ...part, faults }))
    })
  }

  /** True if the same check fails with this part. */
  async fails(part: Part): Promise<boolean> {
    const result = await this.#failing(part)
    this.smallest = result ?? this.smallest
    return result !== undefined
  }

  /**
   * The same, if nothing fails with these clients and operations and no fault at all (K3). A load that
   * fails without some of them is counted by a check, and no other part of it is tried: it saves two runs
   * for each.
   */
  async failsByFaults(part: Part): Promise<boolean> {
    const result = this.#isDivisible ? await this.#failing(part) : undefined
    if (result === undefined) return false
    const calm = await this.#run({ ...part, faults: [], halvings: {} })
    this.#isDivisible = calm?.violations.length === 0
    if (!this.#isDivisible) return false
    this.smallest = result
    return true
  }

  /** The nearest run that passes, if one fault or one client less is enough. One without clients says nothing. */
  async passing(part: Part): Promise<SeedResult | undefined> {
    const { faults, clients = upTo(this.clients) } = part
    if (faults.length === 0 && clients.length < 2) return undefined
    const less =
      faults.length > 0
        ? { ...part, faults: faults.slice(0, -1) }
        : { ...part, clients: clients.slice(0, -1) }
    const isWhole = this.#options.untilMs === undefined
    const known = isWhole ? this.#passed.find((each) => isSame(each.part, less)) : undefined
    const result = known === undefined ? await this.#run(less, Infinity) : known.result
    return result?.violations.length === 0 ? result : undefined
  }

  /** The failing run of this part, which was perhaps the last one that failed; `undefined` if it passes. */
  async again(part: Part): Promise<SeedResult | undefined> {
    const last = this.#failed
    if (last !== undefined && isSame(last.part, part)) return last.result
    const result = await this.#run(part)
    return result !== undefined && this.#isShownBy(result) ? result : undefined
  }

  /**
   * A run is the same as one that passed if it has every fault that fired there, and no other that would have.
   */
  #isKnownToPass(faults: readonly string[]): boolean {
    const some = new Set(faults)
    return this.#passed.some(
      ({ part, result }) =>
        part.clients === undefined &&
        part.operations === undefined &&
        result.faultsFired.every((name) => some.has(name)) &&
        !result.faultsWithheld.some((name) => some.has(name)),
    )
  }

  async #failing(part: Part): Promise<SeedResult | undefined> {
    const name = JSON.stringify(part)
    if (this.#inVain.has(name) || this.runs >= RUNS_MAX || this.#eventsLeft <= 0) return undefined
    const result = await this.#run(part)
    if (result === undefined) return undefined
    if (this.#isShownBy(result)) {
      this.#failed = { part, result }
      return result
    }
    this.#inVain.add(name)
    this.#putAside(part, result)
    return undefined
  }

  #isShownBy({ violations }: SeedResult): boolean {
    return violations.some((each) => isAlike(each, this.#violation))
  }

  /** With all clients and operations: some checks count those (K3). */
  #putAside(part: Part, result: SeedResult): void {
    this.#passed.push({ part, result })
    const [other] = result.violations
    if (other === undefined || part.clients !== undefined || part.operations !== undefined) return
    if (other.faults.length >= (this.aside?.faults.length ?? Infinity)) return
    this.aside = other
    this.#eventsLeft = Math.min(this.#eventsLeft, EVENTS_BESIDE_MAX)
  }

  async #run(
    { faults, halvings, clients, operations }: Part,
    untilMs = this.#options.untilMs ?? Infinity,
  ): Promise<SeedResult | undefined> {
    this.runs += 1
    const options: SimulateWith = {
      ...this.#options,
      untilMs,
      ...(clients === undefined ? {} : { onlyClients: clients }),
      ...(operations === undefined ? {} : { operationsMax: operations }),
      onlyFaults: faults.map((name) => halved(name, halvings[name] ?? 0)),
      seeds: [this.#violation.seed],
      keepTrace: true,
    }
    const [result] = await simulateEach(this.#system, options)
    this.#eventsLeft -= result?.events ?? 0
    this.clients = Math.max(this.clients, result?.clients ?? 0)
    return result
  }
}

/** True if the same sentence is not true in both. */
export function isAlike(one: Violation, other: Violation): boolean {
  return one.kind === other.kind && one.check === other.check
}

/** The clients before the nth. */
export function upTo(nth: number): readonly number[] {
  return Array.from({ length: nth }, (_, index) => index)
}

function isSame(one: Part, other: Part): boolean {
  return JSON.stringify(one) === JSON.stringify(other)
}
