/**
 * Runs the trials for shrinking, and caches their outcomes. A trial reruns the failing seed with a
 * subset of its faults, clients and operations (`RunSubset`).
 *
 * A trial reproduces the violation if it fails the same check. A trial that fails only a different
 * check does not. Budgets count scheduler events (`SeedResult.events`).
 *
 * Invariants:
 *   equivalent-trials-are-skipped: `findInvolvedFaults` skips a trial that would repeat an earlier run that did not
 *     reproduce the violation. Two subsets give the same run if they differ only in faults that never fire.
 *   passed-subsets-are-not-retried: The search does not retry a subset that did not reproduce the violation.
 */
import type { System } from 'holdfast/internal'
import { formatHalvings } from '../../kernel/faults/fault.ts'
import type { SimulateOptionsWithEngine } from '../../run/options.ts'
import type { SeedResult } from '../../run/results.ts'
import type { Violation } from '../../checks/violation.ts'
import { simulateEach } from '../../run/simulate.ts'
import type { RunSubset } from './repro-token.ts'

/** The number of runs after which the search tries no further subsets. */
const RUNS_MAX = 80

/**
 * What one phase of a search may use: this many scheduler events, or as many as `runs` complete runs
 * have if that is more. So a small system gets many trials, and a large one gets enough.
 */
export interface Budget {
  readonly events: number
  readonly runs: number
}

/** A run that passes although it differs from the failing one only by what it is `without`. */
export interface PassingRun {
  readonly result: SeedResult
  readonly without: 'the last fault' | 'overlapping clients' | 'the last client'
}

/**
 * Once a trial has failed a different check, the remaining event budget is cut to that of
 * this many runs, because that other violation may be easier to shrink.
 */
const RUNS_AFTER_OTHER_VIOLATION_MAX = 16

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
  /** The run of the smallest subset so far that reproduces the violation. */
  smallest: SeedResult | undefined
  /** Of the violations of other checks that trials found, the one with the fewest faults. */
  otherViolation: Violation | undefined
  readonly #system: System
  readonly #options: SimulateOptionsWithEngine
  readonly #violation: Violation
  /** The trials that passed or failed only a different check. */
  readonly #negativeTrials: Trial[] = []
  /** The subsets of those trials, as JSON. */
  readonly #notReproduced = new Set<string>()
  #lastFailure: Trial | undefined
  #isWorkloadShrinkable = true
  #budget: Budget = { events: Infinity, runs: 0 }
  #eventsUsed = 0
  #longestRunEvents = 0

  constructor(system: System, options: SimulateOptionsWithEngine, violation: Violation) {
    this.#system = system
    this.#options = options
    this.#violation = violation
  }

  /** Sets what the following trials may use in total. */
  setBudget(budget: Budget): void {
    this.#budget = budget
    this.#eventsUsed = 0
  }

  get #eventsRemaining(): number {
    const { events, runs } = this.#budget
    return Math.max(events, runs * this.#longestRunEvents) - this.#eventsUsed
  }

  /**
   * If the subset reproduces the violation, stores the run in `smallest` and returns those of the
   * subset's faults that fired. Returns `undefined` if the subset passes, fails only a different
   * check, or is not run because the budget is used up.
   */
  async findInvolvedFaults(subset: RunSubset): Promise<readonly string[] | undefined> {
    if (this.#isKnownNotToReproduce(subset.faults)) return undefined
    const result = await this.#runIfNeeded(subset)
    if (result === undefined) return undefined
    this.smallest = result
    const fired = new Set(result.faultsFired)
    return subset.faults.filter((name) => fired.has(name))
  }

  /**
   * True if earlier trials show that the violation disappears when any one fault is removed. False
   * if one of those trials never ran, for example because the budget was used up.
   */
  isMinimal(subset: RunSubset): boolean {
    return subset.faults.every((_, index) => {
      const faults = subset.faults.toSpliced(index, 1)
      return (
        this.#isKnownNotToReproduce(faults) ||
        this.#notReproduced.has(JSON.stringify({ ...subset, faults }))
      )
    })
  }

  /**
   * True if the subset reproduces the violation. False if it does not, or if the budget is used up.
   */
  async fails(subset: RunSubset): Promise<boolean> {
    const result = await this.#runIfNeeded(subset)
    this.smallest = result ?? this.smallest
    return result !== undefined
  }

  /**
   * Like `fails`, but also requires that the same clients and operations pass without faults
   * (reduced-workload-passes-without-faults in `shrink.ts`). If they do not, some check depends on the size of the
   * workload. Every later call then returns false at once, instead of spending two runs to find the same.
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
   * Returns the run without the subset's last fault. If it has no faults, returns the run in which
   * its clients take turns, or else the one without its last client. A run that fails does not count.
   */
  async findNearestPassingRun(subset: RunSubset): Promise<PassingRun | undefined> {
    const { faults, clients = range(this.clients) } = subset
    const pass = async (
      without: PassingRun['without'],
      reduced: RunSubset,
    ): Promise<PassingRun | undefined> => {
      const isSerial = without === 'overlapping clients'
      const isComplete = this.#options.untilMs === undefined && !isSerial
      const known = this.#negativeTrials.find(
        (each) => isComplete && isSameSubset(each.subset, reduced),
      )
      const result = known?.result ?? (await this.#run(reduced, { untilMs: Infinity, isSerial }))
      const failures = result && [...result.violations, ...result.unconfirmed]
      return result && failures?.length === 0 ? { result, without } : undefined
    }
    if (faults.length > 0) return pass('the last fault', { ...subset, faults: faults.slice(0, -1) })
    if (clients.length < 2) return undefined
    return (
      (await pass('overlapping clients', subset)) ??
      pass('the last client', { ...subset, clients: clients.slice(0, -1) })
    )
  }

  /**
   * Returns a run of the subset that reproduces the violation, or `undefined` if the subset passes
   * or fails only a different check. Ignores the budget, and reuses the last failing run if it had
   * the same subset.
   */
  async reproduce(subset: RunSubset): Promise<SeedResult | undefined> {
    const last = this.#lastFailure
    if (last !== undefined && isSameSubset(last.subset, subset)) return last.result
    const result = await this.#run(subset)
    return result !== undefined && this.#hasViolation(result) ? result : undefined
  }

  /**
   * True if a run with these faults would repeat an earlier run of the full workload that did not
   * reproduce the violation (equivalent-trials-are-skipped). That is the case if `faults` includes every fault that
   * fired in the earlier run and none that was suppressed in it.
   */
  #isKnownNotToReproduce(faults: readonly string[]): boolean {
    const included = new Set(faults)
    return this.#negativeTrials.some(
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
   * Records a run that did not reproduce the violation. If it failed a different check, that
   * violation may become `otherViolation`, but only if the full workload ran: a reduced workload
   * can fail a check merely because operations are missing (reduced-workload-passes-without-faults in `shrink.ts`).
   */
  #recordNotReproduced(subset: RunSubset, result: SeedResult): void {
    this.#negativeTrials.push({ subset, result })
    const [other] = result.violations
    if (other === undefined || subset.clients !== undefined || subset.operations !== undefined)
      return
    if (other.faults.length >= (this.otherViolation?.faults.length ?? Infinity)) return
    this.otherViolation = other
    const events = Math.min(this.#eventsRemaining, RUNS_AFTER_OTHER_VIOLATION_MAX * result.events)
    this.setBudget({ events, runs: 0 })
  }

  async #run(
    { faults, halvings, clients, operations }: RunSubset,
    overrides: Pick<SimulateOptionsWithEngine, 'untilMs' | 'isSerial'> = {},
  ): Promise<SeedResult | undefined> {
    this.runs += 1
    const options: SimulateOptionsWithEngine = {
      ...this.#options,
      ...overrides,
      ...(clients === undefined ? {} : { onlyClients: clients }),
      ...(operations === undefined ? {} : { operationsMax: operations }),
      // `halvings` shortens faults: the name `delay:a>b#1~2` halves that fault's duration twice.
      onlyFaults: faults.map((name) => formatHalvings(name, halvings[name] ?? 0)),
      seeds: [this.#violation.seed],
      keepTrace: true,
    }
    const [result] = await simulateEach(this.#system, options)
    this.#eventsUsed += result?.events ?? 0
    this.#longestRunEvents = Math.max(this.#longestRunEvents, result?.events ?? 0)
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
