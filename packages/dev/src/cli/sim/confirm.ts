/**
 * Confirms violations in a fresh process before they are reported.
 *
 * Seeds that run in one process share its packages and the scenario's variables. State left there
 * by one seed can make a later seed fail, although that seed passes when it is replayed on its own.
 *
 * Invariants:
 *   violations-reproduce-in-isolation: Each reported check has failed in a process that ran nothing else.
 *   unconfirmed-violations-are-omitted: If any violation fails to reproduce, only the violations that were confirmed
 *     individually are reported.
 */
import { HoldfastError } from 'holdfast/internal'
import {
  appendDatabase,
  isSameCheck,
  selectSimplestViolation,
  type Violation,
  formatReproToken,
} from '../../sim/index.ts'
import type { ScenarioPath } from './load-target.ts'
import { Worker } from './workers.ts'

/** The maximum number of seeds, checks or packages that an error message lists. */
const LISTED_MAX = 10

/** The result of confirming violations. */
export interface Confirmation {
  readonly violations: readonly Violation[]
  /** HF_SIM_STATE_LEAK, if a violation did not reproduce. */
  readonly leak: HoldfastError | undefined
}

/** Returns the `holdfast replay` argument that repeats the whole run of a violation. */
export function unshrunkToken(
  { seed, plan, faults, database }: Violation,
  scenario: ScenarioPath,
): string {
  if (plan === undefined && faults.length > 0)
    // A plain seed runs on the scenario's engine, which `--database` may have replaced.
    return (database ?? scenario.database) === 'pglite'
      ? `${seed}.pglite`
      : appendDatabase(String(seed), database)
  const whole = { faults: plan ?? [], halvings: {}, clients: undefined, operations: undefined }
  return appendDatabase(formatReproToken(seed, whole, plan ? 'planned' : 'drawn'), database)
}

/** Runs what `holdfast replay TOKEN` runs in a new process. */
export async function reproduce(
  scenario: ScenarioPath,
  violation: Violation,
  token: string,
): Promise<{ readonly isReproduced: boolean; readonly sharedPackages: readonly string[] }> {
  const worker = new Worker(scenario)
  const done = await worker.run(token, new AbortController().signal)
  worker.end()
  const isReproduced =
    done?.result?.violations.some((each) => isSameCheck(each, violation)) === true
  return { isReproduced, sharedPackages: done?.sharedPackages ?? [] }
}

/** Reruns at most two violations of each check, each in its own process. */
export async function confirm(
  scenario: ScenarioPath,
  violations: readonly Violation[],
): Promise<Confirmation> {
  const confirmed: Violation[] = []
  const refuted: Violation[] = []
  const packages = new Set<string>()
  const byCheck = Map.groupBy(violations, ({ kind, check }) => `${kind} ${check}`)
  for (const group of byCheck.values()) {
    // Try the simplest violation, because it is the one that will be shrunk. Then try the first,
    // because the fewest seeds ran before it, so it is the least likely to come from leaked state.
    for (const violation of new Set([selectSimplestViolation(group), group[0]])) {
      if (violation === undefined) continue
      const rerun = await reproduce(scenario, violation, unshrunkToken(violation, scenario))
      for (const name of rerun.sharedPackages) packages.add(name)
      if (rerun.isReproduced) {
        confirmed.push(violation)
        break
      }
      refuted.push(violation)
    }
  }
  if (refuted.length === 0) return { violations, leak: undefined }
  return { violations: confirmed, leak: leakError(refuted, [...packages]) }
}

function leakError(refuted: readonly Violation[], packages: readonly string[]): HoldfastError {
  const seeds = [...new Set(refuted.map(({ seed }) => seed))].slice(0, LISTED_MAX)
  const checks = [...new Set(refuted.map(({ check }) => `“${check}”`))].slice(0, LISTED_MAX)
  const more = packages.length > LISTED_MAX ? ', …' : ''
  const shared =
    packages.length === 0
      ? ''
      : `. Imported packages that are not isolated: ${packages.slice(0, LISTED_MAX).join(', ')}${more}`
  const sources = refuted.some(({ database }) => database === 'postgres')
    ? '. The seed also does not control process IDs, statistics or other state of the server that a statement reads'
    : ''
  return new HoldfastError('HF_SIM_STATE_LEAK', {
    detail: `${checks.join(', ')} failed in seed ${seeds.join(' and ')}, but not when the seed ran alone in a fresh process${shared}${sources}`,
  })
}
