/**
 * Runs one seed repeatedly with smaller subsets of its faults, clients and operations, and caches
 * the outcomes.
 *
 * Invariants:
 *   A1. A trial is skipped if an earlier passing run implies its outcome. A fault that would not
 *       fire changes nothing.
 *   A2. A subset that did not reproduce the violation is not run again.
 */
import type { System } from 'holdfast/internal'
import { formatHalvings } from '../faults/fault.ts'
import type { SeedResult, SimulateOptionsWithEngine, Violation } from '../options.ts'
import { simulateEach } from '../simulate.ts'
import type { RunSubset } from './repro-token.ts'

/** The maximum number of runs for shrinking. */
const RUNS_MAX = 80

/**
 * The event budget once a different check has also failed, since that violation may shrink more
 * easily.
 */
const EVENTS_AFTER_OTHER_VIOLATION_MAX = 8_000

/** A completed trial and its result. */
interface Trial {
  readonly subset: RunSubset
  readonly result: SeedResult
}

/** Runs the trials for shrinking one violation. */
export class TrialRunner {
  runs = 0
  /** The number of clients in the workload, or 0 before the first run. */
  clients = 0
  smallest: SeedResult | undefined
  otherViolation: Violation | undefined
  readonly #system: System
  readonly #options: SimulateOptionsWithEngine
  readonly #violation: Violation
  readonly #passed: Trial[] = []
  readonly #notReproduced = new Set<string>()
  #lastFailure: Trial | undefined
  #isWorkloadShrinkable = true
  #eventsRemaining = Infinity

  constructor(system: System, options: SimulateOptionsWithEngine, violation: Violation) {
    this.#system = system
    this.#options = options
    this.#violation = violation
  }

  /** Limits the total number of events that the following runs may use. */
  setEventBudget(max: number): void {
    this.#eventsRemaining = max
  }

  /**
   * Returns the faults that fired if the subset fails the same check, and remembers that run as the
   * smallest.
   */
  async findInvolvedFaults(subset: RunSubset): Promise<readonly string[] | undefined> {
    if (this.#isKnownToPass(subset.faults)) return undefined
    const result = await this.#runIfNeeded(subset)
    if (result === undefined) return undefined
    this.smallest = result
    const fired = new Set(result.faultsFired)
    return subset.faults.filter((name) => fired.has(name))
  }

  /**
   * True if removing any single fault was shown not to fail. A trial skipped for lack of budget
   * shows nothing.
   */
  isMinimal(subset: RunSubset): boolean {
    return subset.faults.every((_, index) => {
      const faults = subset.faults.toSpliced(index, 1)
      return (
        this.#isKnownToPass(faults) ||
        this.#notReproduced.has(JSON.stringify({ ...subset, faults }))
      )
    })
  }

  /** True if the subset fails the same check. */
  async fails(subset: RunSubset): Promise<boolean> {
    const result = await this.#runIfNeeded(subset)
    this.smallest = result ?? this.smallest
    return result !== undefined
  }

  /**
   * Like `fails`, but also requires that the same clients and operations pass without faults (K3).
   * If they do not, a check depends on the size of the workload, so no further workload subsets are
   * tried. This saves two runs for each.
   */
  async failsOnlyWithFaults(subset: RunSubset): Promise<boolean> {
    const result = this.#isWorkloadShrinkable ? await this.#runIfNeeded(subset) : undefined
    if (result === undefined) return false
    const withoutFaults = await this.#run({ ...subset, faults: [], halvings: {} })
    this.#isWorkloadShrinkable = withoutFaults?.violations.length === 0
    if (!this.#isWorkloadShrinkable) return false
    this.smallest = result
    return true
  }

  /**
   * Returns the run with one fault or one client fewer, if it passes. A run without any client is
   * not useful.
   */
  async findNearestPassingRun(subset: RunSubset): Promise<SeedResult | undefined> {
    const { faults, clients = range(this.clients) } = subset
    if (faults.length === 0 && clients.length < 2) return undefined
    const reduced =
      faults.length > 0
        ? { ...subset, faults: faults.slice(0, -1) }
        : { ...subset, clients: clients.slice(0, -1) }
    const runsToCompletion = this.#options.untilMs === undefined
    const known = runsToCompletion
      ? this.#passed.find((each) => isSameSubset(each.subset, reduced))
      : undefined
    const result = known === undefined ? await this.#run(reduced, Infinity) : known.result
    return result?.violations.length === 0 ? result : undefined
  }

  /**
   * Returns the failing run of the subset, reusing the last failure if it matches, or `undefined`
   * if it passes.
   */
  async reproduce(subset: RunSubset): Promise<SeedResult | undefined> {
    const last = this.#lastFailure
    if (last !== undefined && isSameSubset(last.subset, subset)) return last.result
    const result = await this.#run(subset)
    return result !== undefined && this.#hasViolation(result) ? result : undefined
  }

  /**
   * A run equals an earlier passing run if it has every fault that fired there and no other that
   * would have fired.
   */
  #isKnownToPass(faults: readonly string[]): boolean {
    const included = new Set(faults)
    return this.#passed.some(
      ({ subset, result }) =>
        subset.clients === undefined &&
        subset.operations === undefined &&
        result.faultsFired.every((name) => included.has(name)) &&
        !result.faultsSuppressed.some((name) => included.has(name)),
    )
  }

  async #runIfNeeded(subset: RunSubset): Promise<SeedResult | undefined> {
    const name = JSON.stringify(subset)
    if (this.#notReproduced.has(name) || this.runs >= RUNS_MAX || this.#eventsRemaining <= 0)
      return undefined
    const result = await this.#run(subset)
    if (result === undefined) return undefined
    if (this.#hasViolation(result)) {
      this.#lastFailure = { subset, result }
      return result
    }
    this.#notReproduced.add(name)
    this.#recordNotReproduced(subset, result)
    return undefined
  }

  #hasViolation({ violations }: SeedResult): boolean {
    return violations.some((each) => isSameCheck(each, this.#violation))
  }

  /**
   * Records a run that did not reproduce the violation. Other violations count only with the full
   * workload (K3).
   */
  #recordNotReproduced(subset: RunSubset, result: SeedResult): void {
    this.#passed.push({ subset, result })
    const [other] = result.violations
    if (other === undefined || subset.clients !== undefined || subset.operations !== undefined)
      return
    if (other.faults.length >= (this.otherViolation?.faults.length ?? Infinity)) return
    this.otherViolation = other
    this.#eventsRemaining = Math.min(this.#eventsRemaining, EVENTS_AFTER_OTHER_VIOLATION_MAX)
  }

  async #run(
    { faults, halvings, clients, operations }: RunSubset,
    untilMs = this.#options.untilMs ?? Infinity,
  ): Promise<SeedResult | undefined> {
    this.runs += 1
    const options: SimulateOptionsWithEngine = {
      ...this.#options,
      untilMs,
      ...(clients === undefined ? {} : { onlyClients: clients }),
      ...(operations === undefined ? {} : { operationsMax: operations }),
      onlyFaults: faults.map((name) => formatHalvings(name, halvings[name] ?? 0)),
      seeds: [this.#violation.seed],
      keepTrace: true,
    }
    const [result] = await simulateEach(this.#system, options)
    this.#eventsRemaining -= result?.events ?? 0
    this.clients = Math.max(this.clients, result?.clients ?? 0)
    return result
  }
}

/** True if both violations have the same kind and check. */
export function isSameCheck(one: Violation, other: Violation): boolean {
  return one.kind === other.kind && one.check === other.check
}

/** Returns the integers from 0 to `length - 1`. */
export function range(length: number): readonly number[] {
  return Array.from({ length }, (_, index) => index)
}

function isSameSubset(one: RunSubset, other: RunSubset): boolean {
  return JSON.stringify(one) === JSON.stringify(other)
}
