/**
 * Shrinks a failing seed by removing the faults, clients and operations that the failure does not
 * need, and by shortening the remaining faults.
 *
 * The seed decides each fault independently, by name, so removing one fault does not change the
 * others. If a run with half of the faults still fails, the other half is discarded. Otherwise the
 * next subset is tried.
 *
 * Invariants:
 *   shrunk-run-fails-same-check: The shrunk run fails the same check as the original. If the original now passes, there
 *     is no result.
 *   shrinking-is-bounded: Shrinking takes at most `RUNS_MAX` runs, and each phase has a budget that grows with the size
 *     of the run. When the budget runs out, the smallest failure so far is returned.
 *   reduced-workload-passes-without-faults: Clients and operations are removed only if the remainder passes without
 *     faults, because a check that counts them would fail merely because they are missing. If no fault is needed and
 *     the run also fails with no clients, all clients are kept.
 *   shortened-timeout-proves-nothing: A failure caused only by a shortened timeout does not count. The final run has
 *     the original recovery timeout, or several minutes with so much unproductive activity that more time would change
 *     nothing.
 *   trials-stop-early: For a violation that is detected immediately, a trial stops at 1.5 times the time of the
 *     original violation.
 */
import type { Duration, System } from 'holdfast/internal'
import { kindOf } from '../../kernel/faults/coverage.ts'
import { ddmin, type SubsetTest } from './ddmin.ts'
import type { SimulateOptionsWithEngine } from '../../run/options.ts'
import type { SeedResult } from '../../run/results.ts'
import type { Violation, ViolationKind } from '../../checks/violation.ts'
import { TrialRunner, isSameCheck, range } from './trial-runner.ts'
import { findSingleClientFailure, type SingleClientResult, TriedPoints } from './single-client.ts'
import { appendDatabase, CLIENTS_MAX, type RunSubset, formatReproToken } from './repro-token.ts'
import type { ShrinkResult } from './shrink-result.ts'

/** The budgets of the phases. The last one removes clients and operations, and shortens faults. */
const BUDGETS = {
  singleFault: { events: 10_000, runs: 4 },
  multipleFaults: { events: 60_000, runs: 40 },
  workload: { events: 8_000, runs: 6 },
}

/** The numbers of times to try halving a fault's duration, largest reduction first. */
const HALVINGS: readonly number[] = [6, 3, 1]

/** A failure that needs at most this many faults counts as small. */
export const SMALL_FAULT_COUNT = 3

/** With at least this many faults, whole fault kinds are tried first. */
const LARGE_FAULT_COUNT = 10

/**
 * Fault kinds that often cause a failure alone. Those that leave the sender with an unknown outcome
 * come first.
 */
const LIKELY_FAULT_KINDS: readonly string[] = [
  'workflow-refusal',
  'workflow-cancel',
  'job-crash',
  'job-cancel',
  'shard-move',
  'response-loss',
  'crash',
  'connection-reset',
  'db-connection-lost',
  'duplicate',
  'request-loss',
  'clock-jump',
  'delay',
  'one-way-partition',
]

/** Clock faults matter only for time-related bugs, so they are all tried together. */
const CLOCK_FAULT_KINDS: ReadonlySet<string> = new Set(['clock-skew', 'clock-jump'])

/** Fault kinds that have a duration. */
const FAULT_KINDS_WITH_DURATION: ReadonlySet<string> = new Set([
  'crash',
  'delay',
  'dns-misroute',
  'failover',
  'flapping',
  'clock-jump',
  'one-way-partition',
  'partition',
  'process-pause',
  'replica-lag',
  'replica-pause',
  'replica-disconnect',
  'replica-crash',
  'slow-link',
  'slow-statement',
])

/**
 * Violations that are detected only when the recovery timeout expires, after minutes without change
 * (shortened-timeout-proves-nothing).
 */
const TIMEOUT_VIOLATIONS: ReadonlySet<ViolationKind> = new Set(['eventually', 'liveness'])
const RECOVERY_TIMEOUT_SHORT = '60s' as const
const RECOVERY_TIMEOUT_MEDIUM = '150s' as const
const RECOVERY_TIMEOUT_FULL = '600s' as const

/** Violations that are detected as they occur, so the rest of the run is irrelevant. */
const IMMEDIATE_VIOLATIONS: ReadonlySet<ViolationKind> = new Set([
  'always',
  'builtin-invariant',
  'uncaught',
  'unsimulated-io',
  'handler',
  'workflow',
])
const CUTOFF_FACTOR = 1.5

/**
 * An idle system has fewer events than this in `RECOVERY_TIMEOUT_MEDIUM`, so the full timeout is
 * cheap to simulate.
 */
const IDLE_EVENTS_MAX = 10_000

/** The maximum number of faults that are tried individually for one violation. */
const SINGLE_FAULT_TRIALS_MAX = 16

/** The fields of a subset that keep all clients, all operations and the full fault durations. */
const FULL_WORKLOAD = { halvings: {}, clients: undefined, operations: undefined }

/**
 * Shrinks a violation that was found with `options`. Returns `undefined` if it cannot be
 * reproduced.
 */
export async function shrink(
  system: System,
  options: SimulateOptionsWithEngine,
  violation: Violation,
): Promise<ShrinkResult | undefined> {
  const search = new ShrinkSearch(system, options, violation)
  return (await search.shrinkToSingleFault()) ?? search.shrinkMultipleFaults()
}

/** Returns the result for a violation that one planned fault reproduces. */
export function toShrinkResult(violation: Violation, found: SingleClientResult): ShrinkResult {
  const clients = found.client === undefined ? undefined : [found.client]
  const subset = { ...FULL_WORKLOAD, faults: [found.fault], clients }
  return {
    ...subset,
    seed: violation.seed,
    violation,
    token: appendDatabase(formatReproToken(violation.seed, subset, 'planned'), violation.database),
    result: found.failing,
    passing: { result: found.passing, without: 'the last fault' },
    otherViolation: undefined,
    faultsBefore: violation.faults.length,
    isMinimal: true,
    runs: found.runs,
  }
}

/** The search for the smallest run that reproduces one violation. */
export class ShrinkSearch {
  readonly violation: Violation
  /** The fewest faults that are known to reproduce the violation. */
  sufficientFaults: readonly string[]
  readonly #system: System
  readonly #options: SimulateOptionsWithEngine
  readonly #runner: TrialRunner
  readonly #tried: TriedPoints
  readonly #hasShortTimeout: boolean

  constructor(
    system: System,
    options: SimulateOptionsWithEngine,
    violation: Violation,
    /** The injection points that were already tried for the same violation in other seeds. */
    tried: TriedPoints = new TriedPoints(),
  ) {
    this.#system = system
    this.#tried = tried
    this.#options = { ...options, seeds: [violation.seed] }
    this.violation = violation
    this.sufficientFaults = violation.faults
    const shortOptions = withShortRecoveryTimeout(this.#options, violation)
    this.#hasShortTimeout = shortOptions !== this.#options
    this.#runner = new TrialRunner(system, withCutoff(shortOptions, violation), violation)
  }

  /** Shrinks a violation that needs no fault, one fault or a few clock faults, as most bugs do. */
  async shrinkToSingleFault(): Promise<ShrinkResult | undefined> {
    const { faults } = this.violation
    this.#runner.setBudget(BUDGETS.singleFault)
    if ((await this.#findInvolvedFaults([])) !== undefined) return this.#finish([])
    const clocks = IMMEDIATE_VIOLATIONS.has(this.violation.kind)
      ? await this.#minimizeClockFaults()
      : undefined
    if (clocks?.length === 1) return this.#finish(clocks)
    const singleClient = await this.#shrinkToSingleClient(rankFaults(faults))
    if (singleClient !== undefined || faults.length === 0) return singleClient
    for (const fault of rankFaults(faults).slice(0, SINGLE_FAULT_TRIALS_MAX)) {
      if ((await this.#findInvolvedFaults([fault])) !== undefined) return this.#finish([fault])
    }
    return clocks && this.#finish(clocks)
  }

  /** Shrinks a violation that needs any number of faults. */
  async shrinkMultipleFaults(): Promise<ShrinkResult | undefined> {
    const faults = this.sufficientFaults
    this.#runner.setBudget(BUDGETS.multipleFaults)
    const sufficient = await findSufficientKind(faults, this.#testSubset)
    return this.#finish(await ddmin(sufficient ?? faults, this.#testSubset))
  }

  /** Returns a small, minimal set of clock faults, if clock faults alone cause the failure. */
  async #minimizeClockFaults(): Promise<readonly string[] | undefined> {
    const all = this.violation.faults.filter((name) => CLOCK_FAULT_KINDS.has(kindOf(name)))
    const clocks = all.length === 0 ? undefined : await this.#findInvolvedFaults(all)
    if (clocks === undefined) return undefined
    // If the budget runs out here, `shrinkMultipleFaults` continues from these faults.
    this.sufficientFaults = await ddmin(clocks, this.#testSubset)
    return this.sufficientFaults.length <= SMALL_FAULT_COUNT ? this.sufficientFaults : undefined
  }

  readonly #testSubset: SubsetTest<string> = async (some) => this.#findInvolvedFaults(some)

  async #findInvolvedFaults(faults: readonly string[]): Promise<readonly string[] | undefined> {
    return this.#runner.findInvolvedFaults({ ...FULL_WORKLOAD, faults })
  }

  async #finish(faults: readonly string[]): Promise<ShrinkResult | undefined> {
    const runner = this.#runner
    runner.setBudget(BUDGETS.workload)
    const withFewerFaults = { ...FULL_WORKLOAD, faults }
    const isMinimal = runner.isMinimal(withFewerFaults)
    const withFewerClients = {
      ...withFewerFaults,
      clients: await minimizeClients(runner, withFewerFaults),
    }
    const withShorterFaults = {
      ...withFewerClients,
      halvings: await shortenFaults(runner, withFewerClients),
    }
    const subset = {
      ...withShorterFaults,
      operations: await minimizeOperations(runner, withShorterFaults),
    }
    const result = await runner.reproduce(subset)
    if (result === undefined) return undefined
    const { seed } = this.violation
    const shrunk = {
      ...subset,
      seed,
      violation: this.violation,
      token: appendDatabase(
        formatReproToken(seed, subset, this.#options.plan === undefined ? 'drawn' : 'planned'),
        this.#options.database,
      ),
      result,
      passing: await runner.findNearestPassingRun(subset),
      otherViolation: runner.otherViolation,
      faultsBefore: this.violation.faults.length,
      isMinimal,
      runs: runner.runs,
    }
    return this.#hasShortTimeout ? this.#confirmWithLongerTimeout(shrunk) : shrunk
  }

  async #shrinkToSingleClient(faults: readonly string[]): Promise<ShrinkResult | undefined> {
    const { runs, clients: count, otherViolation } = this.#runner
    if (faults.length === 0 || this.#options.plan !== undefined) return undefined
    const { violation } = this
    const isSame = (each: Violation): boolean => isSameCheck(each, violation)
    const found = await findSingleClientFailure(this.#system, this.#options, {
      faults,
      clients: count,
      isSame,
      tried: this.#tried,
    })
    return found && { ...toShrinkResult(violation, found), otherViolation, runs: runs + found.runs }
  }

  /**
   * Confirms the result with a longer recovery timeout. If it then passes, shrinks again with the
   * full timeout (shortened-timeout-proves-nothing).
   */
  async #confirmWithLongerTimeout(shrunk: ShrinkResult): Promise<ShrinkResult | undefined> {
    const withTimeout = (recoveryTimeout: Duration): SimulateOptionsWithEngine => ({
      ...this.#options,
      recoveryTimeout,
    })
    const rerun = async (timeout: Duration): Promise<SeedResult | undefined> =>
      new TrialRunner(this.#system, withTimeout(timeout), this.violation).reproduce(shrunk)
    const mediumRun = await rerun(RECOVERY_TIMEOUT_MEDIUM)
    const isBusy = mediumRun !== undefined && mediumRun.events > IDLE_EVENTS_MAX
    const result = isBusy ? mediumRun : await rerun(RECOVERY_TIMEOUT_FULL)
    return result === undefined
      ? shrink(this.#system, withTimeout(RECOVERY_TIMEOUT_FULL), this.violation)
      : { ...shrunk, result }
  }
}

/**
 * Shortens the recovery timeout for violations that would otherwise wait for minutes without change
 * (shortened-timeout-proves-nothing).
 */
export function withShortRecoveryTimeout(
  options: SimulateOptionsWithEngine,
  { kind }: Violation,
): SimulateOptionsWithEngine {
  const shouldShorten = TIMEOUT_VIOLATIONS.has(kind) && options.recoveryTimeout === undefined
  return shouldShorten ? { ...options, recoveryTimeout: RECOVERY_TIMEOUT_SHORT } : options
}

/** Ends runs soon after the time of the original violation, if it is detected immediately (trials-stop-early). */
function withCutoff(
  options: SimulateOptionsWithEngine,
  { kind, atMs }: Violation,
): SimulateOptionsWithEngine {
  return IMMEDIATE_VIOLATIONS.has(kind) ? { ...options, untilMs: atMs * CUTOFF_FACTOR } : options
}

/**
 * Orders the faults for individual trials, taking one of each kind per round. Likely kinds come
 * first. Within a kind the latest fault comes first, because a run ends soon after the fault that
 * breaks it.
 */
function rankFaults(faults: readonly string[]): readonly string[] {
  const byKind = Map.groupBy(faults.toReversed(), kindOf)
  const kinds = [...new Set([...LIKELY_FAULT_KINDS, ...byKind.keys()])]
  const rounds = faults.map((_, round) => kinds.flatMap((kind) => byKind.get(kind)?.[round] ?? []))
  return rounds.flat()
}

/**
 * Returns the faults of a single kind, if they fail without the others. Few bugs need two kinds,
 * and all faults of the right kind fail far more often than an arbitrary subset of the same size.
 */
async function findSufficientKind(
  faults: readonly string[],
  testSubset: SubsetTest<string>,
): Promise<readonly string[] | undefined> {
  if (faults.length < LARGE_FAULT_COUNT) return undefined
  const byKind = Map.groupBy(faults, kindOf)
  for (const kind of LIKELY_FAULT_KINDS) {
    const some = byKind.get(kind)
    const found = some && (await testSubset(some))
    if (found !== undefined) return found
  }
  return undefined
}

async function minimizeClients(
  runner: TrialRunner,
  subset: RunSubset,
): Promise<RunSubset['clients']> {
  const count = Math.min(runner.smallest?.clients ?? 0, CLIENTS_MAX)
  if (count < 2) return undefined
  const all = range(count)
  const isFaultless = subset.faults.length === 0
  if (isFaultless && (await runner.fails({ ...subset, clients: [] }))) return undefined
  const fails = async (clients: readonly number[]): Promise<boolean> => {
    if (clients.length === 0) return false
    const some = { ...subset, clients }
    return isFaultless ? runner.fails(some) : runner.failsOnlyWithFaults(some)
  }
  const reduced = await ddmin(all, async (some) => ((await fails(some)) ? some : undefined))
  return reduced.length === all.length ? undefined : reduced
}

async function shortenFaults(
  runner: TrialRunner,
  subset: RunSubset,
): Promise<RunSubset['halvings']> {
  let halvings: RunSubset['halvings'] = {}
  for (const name of subset.faults.filter((each) => FAULT_KINDS_WITH_DURATION.has(kindOf(each)))) {
    for (const times of HALVINGS) {
      const tried = { ...halvings, [name]: times }
      if (!(await runner.fails({ ...subset, halvings: tried }))) continue
      halvings = tried
      break
    }
  }
  return halvings
}

/**
 * Finds the operation limit by binary search. Without faults `reduced-workload-passes-without-faults` cannot be
 * checked, so all operations are kept.
 */
async function minimizeOperations(
  runner: TrialRunner,
  subset: RunSubset,
): Promise<RunSubset['operations']> {
  if (subset.faults.length === 0) return undefined
  let [sufficient, tooFew]: [number | undefined, number] = [undefined, 0]
  let next = Math.floor((runner.smallest?.operations ?? 0) / 2)
  while (next > tooFew && next !== sufficient) {
    const reduced = { ...subset, operations: next }
    if (await runner.failsOnlyWithFaults(reduced)) sufficient = next
    else tooFew = next
    next = Math.floor((tooFew + (sufficient ?? runner.smallest?.operations ?? 0)) / 2)
  }
  return sufficient
}
