/**
 * Runs a system in many simulated worlds, one after another, and tells what was not true in which.
 *
 * Invariants:
 *   Z1. One simulation at a time in one process of Node: the databases and the globals are shared.
 *   Z2. When it is over, every global is the real one again.
 */
import { HoldfastError, isHoldfastError, type System } from 'holdfast/internal'
import { watchEscapes } from './patch/real-io-detector.ts'
import { Fleet } from './database/instance-pool.ts'
import type { SeedResult, SimulateWith, SimulationResult } from './options.ts'
import { installModules } from './patch/modules.ts'
import { installGlobals } from './patch/install.ts'
import { moveToUtc } from './patch/time-zone.ts'
import { watchWait } from './patch/watchdog.ts'
import type { OpenPostgres } from './database/postgres.ts'
import { preparationsOf } from './programs/prepare.ts'
import { stopwatchMs } from './real-timers.ts'
import { rehearsed } from './database/warmup.ts'
import { Run } from './run.ts'
import { isEnough, summarized } from './summary.ts'
import { validateAllow } from './verdict/allow.ts'
import { withResultCheck } from './verdict/outcomes.ts'
import { refuseMisspelt } from './validate-options.ts'

const SEEDS_DEFAULT = 100

const DATABASES = 'the databases to start and run their migrations'

/** The databases of this process, by what opened them; booting them takes seconds. */
const fleets = new WeakMap<OpenPostgres, Fleet>()
let last: Promise<unknown> = Promise.resolve()

/**
 * Simulates the system with every seed. A seed that fails is run again, exactly, by `seeds: [seed]`.
 *
 * @throws HF_CONFIG_INVALID if the options do not fit the system, HF_MIGRATION_* as `holdfast dev`,
 *   HF_SIM_STALLED if a run stops advancing.
 */
export async function simulate(system: System, options: SimulateWith): Promise<SimulationResult> {
  refuseMisspelt(options)
  const startedMs = stopwatchMs()
  const results = await simulateEach(system, options)
  const result = summarized(results, options, stopwatchMs() - startedMs)
  const [firstSeed = 1] = seedsOf(options.seeds ?? SEEDS_DEFAULT)
  return withResultCheck(result, options, firstSeed)
}

/** The same, seed by seed, for whoever puts results of several processes together with `summarized`. */
export async function simulateEach(
  system: System,
  options: SimulateWith,
): Promise<readonly SeedResult[]> {
  const mine = last.then(async () => simulateNow(system, options))
  last = Promise.allSettled([mine])
  return mine
}

async function simulateNow(system: System, options: SimulateWith): Promise<readonly SeedResult[]> {
  const seeds = seedsOf(options.seeds ?? SEEDS_DEFAULT)
  validateAllow(system, options)
  validateModules(options.modules)
  const isApart = options.services !== undefined || options.modules instanceof URL
  if (!isApart && (options.isolated ?? []).length > 0) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: '`isolated` has no effect unless the modules are loaded separately for each process',
      fix: 'Set `modules` to the URL of the module that exports the system.',
    })
  }
  const fleet = fleets.get(options.postgres) ?? new Fleet(options.postgres)
  fleets.set(options.postgres, fleet)
  const preparations = await watchWait('the migrations to be read', async () =>
    preparationsOf(system, options),
  )
  const migrations = preparations.map((each) => each.migrations)
  const results: SeedResult[] = []
  const moveBack = moveToUtc()
  const restore = installGlobals()
  const unwatch = watchEscapes()
  const unhook = isApart ? installModules(options.isolated ?? []) : () => {}
  try {
    if (!fleet.isLearned) fleet.learn(await watchWait(DATABASES, async () => rehearsed(fleet)))
    for (const seed of seeds) {
      // oxlint-disable-next-line no-await-in-loop -- the worlds share databases and globals.
      const databases = await watchWait(DATABASES, async () => fleet.fresh(migrations))
      const prepared = preparations.flatMap((each, index) => {
        const postgres = databases[index]
        return postgres === undefined ? [] : [{ ...each, postgres }]
      })
      const run = new Run(seed, system, prepared, options)
      // oxlint-disable-next-line no-await-in-loop -- as above.
      results.push(await watchWait(`seed ${seed} to finish`, async () => run.finish()))
      if (isEnough(results)) break
    }
  } catch (error) {
    // The abandoned run may still be using the databases.
    if (isHoldfastError(error) && error.code === 'HF_SIM_STALLED') fleets.delete(options.postgres)
    throw error
  } finally {
    unhook()
    unwatch()
    restore()
    moveBack()
  }
  return results
}

function validateModules(modules: unknown): void {
  if (modules === undefined || modules === 'shared' || modules instanceof URL) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `modules must be a URL or 'shared'; got ${JSON.stringify(modules)}`,
    fix: "Pass the URL of the module that exports the system, or 'shared' to turn module isolation off.",
  })
}

function seedsOf(seeds: number | readonly number[]): readonly number[] {
  const all =
    typeof seeds === 'number' ? Array.from({ length: seeds }, (_, index) => index + 1) : seeds
  const wrong = all.find((seed) => !Number.isInteger(seed) || seed < 0 || seed > 2 ** 32)
  if (wrong === undefined && all.length > 0) return all
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `seeds must be whole numbers from 0 to 2^32, at least one; got ${wrong ?? 'none'}`,
  })
}
