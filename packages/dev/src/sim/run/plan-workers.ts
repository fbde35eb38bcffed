/**
 * Starts the programs once before the first seed, to learn which workers they have.
 *
 * With the declarations, the scenario can be validated, and the workers' tables become part of the snapshot from which
 * every run starts. This run always has seed 0 and no faults, so every process gets the same result.
 */
import { type System, tablesFor } from 'holdfast/internal'
import type { DatabasePlan, PreparedDatabase } from '../cluster/prepared-database.ts'
import type { Workers } from '../cluster/workers.ts'
import { withWatchdog } from '../node/patch/watchdog.ts'
import type { RunOptions } from './options.ts'
import { Run } from './run.ts'

/** The options that can affect whether and how a program starts. */
const STARTUP_OPTIONS = new Set([
  'programs',
  'stubs',
  'vendors',
  'hosts',
  'environment',
  'replacements',
  'replicas',
  'modules',
  'broker',
  'access',
])

/** The result for each value of `programs`, because a search simulates the same scenario many times. */
const found = new WeakMap<object, Workers>()

/** Adds the workers to the plans. Returns `undefined` if a process cannot start, which each seed then reports. */
export async function planWorkers(
  system: System,
  options: RunOptions,
  plans: readonly DatabasePlan[],
  reset: () => Promise<readonly PreparedDatabase[]>,
): Promise<readonly DatabasePlan[] | undefined> {
  const { programs = {} } = options
  const start = async (): Promise<Workers | undefined> => {
    const settings = Object.fromEntries(
      Object.entries(options).filter(([name]) => STARTUP_OPTIONS.has(name)),
    )
    const run = new Run(0, system, await reset(), {
      ...settings,
      faults: [],
      startsOnPrevious: false,
    })
    return withWatchdog('the programs to start', async () => run.findWorkers())
  }
  const workers = found.get(programs) ?? (await start())
  if (workers === undefined) return undefined
  found.set(programs, workers)
  return plans.map((plan) => {
    const worker = workers.find(plan.name)
    if (worker === undefined) return plan
    return {
      ...plan,
      worker,
      features: tablesFor({ service: worker, hasReplicas: false }),
    }
  })
}
