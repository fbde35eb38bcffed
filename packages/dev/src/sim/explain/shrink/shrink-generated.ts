/**
 * Shrinks a seed of a generated workload: its faults, then its requests, then their values.
 *
 * Each trial makes several runs, so the likely results are tried before delta debugging.
 */
import type { System } from 'holdfast/internal'
import type { Violation } from '../../checks/violation.ts'
import type { SimulateOptionsWithEngine } from '../../run/options.ts'
import type { GeneratedRequest, SeedResult } from '../../run/results.ts'
import { simulateEach } from '../../run/simulate.ts'
import { ddmin } from './ddmin.ts'
import type { RunSubset } from './repro-token.ts'
import { isSameCheck } from './trial-runner.ts'

/** No further trial starts once either limit is reached. */
const BUDGET = { trials: 24, events: 100_000 }

/** The smallest subset found that still fails. */
interface Smallest {
  readonly subset: RunSubset
  readonly result: SeedResult
  readonly runs: number
  readonly isMinimal: boolean
}

/** Returns `undefined` if the violation does not reproduce. */
export async function shrinkGenerated(
  system: System,
  options: SimulateOptionsWithEngine,
  violation: Violation,
): Promise<Smallest | undefined> {
  const { stage = 'serial' } = violation
  const base = { ...options, onlyStage: stage, seeds: [violation.seed], keepTrace: true }
  const fails = (each: SeedResult | undefined): each is SeedResult =>
    each?.violations.some((one) => isSameCheck(one, violation)) === true
  const [whole] = await simulateEach(system, base)
  if (!fails(whole)) return undefined
  const { requests = [] } = whole
  let result = whole
  let subset: RunSubset = {
    faults: whole.faultsFired,
    halvings: {},
    clients: undefined,
    operations: undefined,
    stage,
  }
  const used = { trials: 0, events: 0 }
  const hasBudget = (): boolean => used.trials < BUDGET.trials && used.events < BUDGET.events
  const attempt = async (change: Partial<RunSubset>): Promise<boolean> => {
    if (!hasBudget()) return false
    const tried = { ...subset, ...change }
    const [trial] = await simulateEach(system, {
      ...base,
      onlyFaults: tried.faults,
      ...(tried.clients && { onlyClients: tried.clients }),
      ...(tried.simplified && { simplifiedSteps: tried.simplified }),
    })
    used.trials += 1
    used.events += trial?.events ?? 0
    if (!fails(trial)) return false
    result = trial
    subset = { ...tried, faults: trial.faultsFired }
    return true
  }

  const ids = requests.map(({ id }) => id)
  const core = withNeeds(whole.comparison?.stepIds ?? ids.slice(-1), requests)
  const earlier = ids.filter((id) => !core.includes(id) && id < Math.max(...core))
  if (stage !== 'effects' && stage !== 'trace' && violation.faults.length > 0)
    await ddmin(violation.faults, async (faults) =>
      (await attempt({ faults })) ? subset.faults : undefined,
    )
  else if (violation.faults.length > 1 && !(await attempt({ clients: core })))
    await attempt({ faults: violation.faults.slice(-1) })
  const isMinimal = subset.faults.length <= 1 || (stage === 'faults' && hasBudget())
  if (subset.clients === undefined && ids.length > 0)
    await ddmin(earlier, async (some) =>
      (await attempt({ clients: withNeeds([...some, ...core], requests) })) ? some : undefined,
    )

  // The values get one trial even if the budget is used up.
  Object.assign(used, {
    trials: Math.min(used.trials, BUDGET.trials - 1),
    events: Math.min(used.events, BUDGET.events - 1),
  })
  const complex = requests
    .filter(({ id, isSimplest }) => !isSimplest && subset.clients?.includes(id) !== false)
    .map(({ id }) => id)
  if (complex.length > 0 && !(await attempt({ simplified: complex })) && complex.length > 1)
    for (const id of complex) await attempt({ simplified: [...(subset.simplified ?? []), id] })
  return { subset, result, runs: used.trials + 1, isMinimal }
}

/** Adds the requests that these need, and sorts them. */
function withNeeds(
  ids: readonly number[],
  requests: readonly GeneratedRequest[],
): readonly number[] {
  const all = new Set(ids)
  for (const id of all)
    for (const need of requests.find((each) => each.id === id)?.needs ?? []) all.add(need)
  return [...all].toSorted((one, other) => one - other)
}
