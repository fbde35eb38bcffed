/** Sweeps only some of a scenario's disturbances, because a whole sweep for each test would take too long. */
import assert from 'node:assert/strict'
import { fileURLToPath } from 'node:url'
import { system, type System } from 'holdfast/services'
import type { Flow, Scenario, SweepResult } from 'holdfast-dev/sim'
import { loadTarget } from '../../../../packages/dev/src/cli/sim/load-target.ts'
import { openPgliteMemory } from '../../../../packages/dev/src/pglite/index.ts'
import { createSweeper, runSweep, type Sweeper } from '../../../../packages/dev/src/sim/index.ts'

/** What is listed as not checked if no disturbance is tried. */
export const NOTHING_CHANGED =
  'no flow has changed anything, so add a request that writes or calls a vendor'

/** `wanted` is tested against the description of each disturbance. */
export async function sweepSome(
  target: { readonly system?: System; readonly scenario: Scenario },
  wanted: RegExp,
): Promise<SweepResult> {
  const options = { database: 'pglite', ...target.scenario, postgres: openPgliteMemory } as const
  const sweeper = createSweeper(target.system ?? system('app', { services: [] }), options)
  const survey: Sweeper['survey'] = async (task) => {
    const { disturbances, ...rest } = await sweeper.survey(task)
    return { ...rest, disturbances: disturbances.filter((each) => wanted.test(each.description)) }
  }
  return runSweep([{ ...sweeper, survey }], {})
}

/** Loads a folder as `holdfast sim` does, and sweeps a flow. The variable HAS_BUG plants the folder's bug. */
export async function sweepFolder(
  folder: URL,
  flow: Flow,
  { wanted, hasBug, ...release }: { wanted: RegExp; hasBug: boolean; previousEntry?: URL },
): Promise<SweepResult> {
  const env = { HAS_BUG: String(hasBug) }
  const target = await loadTarget(fileURLToPath(folder))
  const { worker } = target.scenario.programs ?? {}
  const programs = worker && { programs: { worker: { ...worker, ...release, env } } }
  // A service sees the variables of this process.
  Object.assign(process.env, env)
  try {
    const result = await sweepSome(
      { ...target, scenario: { ...target.scenario, ...programs, flows: { flow } } },
      wanted,
    )
    assert.deepEqual(result.unjudged, {})
    assert.ok(hasBug || Object.values(result.disturbances).some(({ run }) => run > 0))
    return result
  } finally {
    delete process.env['HAS_BUG']
  }
}

/** The details and the evidence of all findings, with one on each line. */
export const describeFindings = ({ findings }: SweepResult): string =>
  findings.flatMap(({ detail, evidence }) => [detail, ...evidence]).join('\n')
