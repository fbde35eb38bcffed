/**
 * Runs a system with many seeds, one after another, and reports the violations.
 *
 * Invariants:
 *   one-simulation-per-process: A Node.js process runs one simulation at a time, because the databases and globals are
 *     shared.
 *   simulation-restores-globals: All globals are restored when a simulation ends.
 */
import { checkReplacements, HoldfastError, isHoldfastError, type System } from 'holdfast/internal'
import { assertPlatformRuns } from '../../platform/index.ts'
import { installRealIoDetector } from '../node/patch/real-io-detector.ts'
import { isPoolTimer } from '../node/sockets/application-sockets.ts'
import { pgPoolPatches } from '../database/postgres-wire/pg-pool.ts'
import { InstancePool, type WarmupKind } from '../database/instance-pool.ts'
import { openPrivateServer } from '../database/lockstep/private-server.ts'
import type { RunOptions, SimulateOptionsWithEngine } from './options.ts'
import type { SeedResult, SimulationResult } from './results.ts'
import { saveTranspiled } from '../node/loader/transpile.ts'
import { installModuleHooks } from '../node/patch/modules.ts'
import { installGlobals } from '../node/patch/install.ts'
import { switchToUtc } from '../node/patch/time-zone.ts'
import { withWatchdog } from '../node/patch/watchdog.ts'
import type { OpenPostgres } from '../database/postgres.ts'
import type { PreparedDatabase, DatabasePlan } from '../cluster/prepared-database.ts'
import { planDatabases } from './plan-databases.ts'
import { planWorkers } from './plan-workers.ts'
import { Workers } from '../cluster/workers.ts'
import { applySetup } from './program-setup.ts'
import { resolveStubs } from '../cluster/external-stub.ts'
import { stopwatchMs } from '../kernel/real-timers.ts'
import { collectFrameworkStatements } from './warmup.ts'
import { Run } from './run.ts'
import { prepareRefusals } from '../features/workflows/refusals.ts'
import { hasReachedViolationLimit, summarize } from './summary.ts'
import { validateAllow } from '../checks/verdict/allow.ts'
import { withResultCheck } from './result-check.ts'
import { validateScenario } from './validate-options.ts'

const SEEDS_DEFAULT = 100

const DATABASE_STARTUP = 'the databases to start and run their migrations'

/** Unused database instances by engine. They are reused because starting one takes seconds. */
const idlePools = new WeakMap<OpenPostgres, InstancePool[]>()
let previousSimulation: Promise<unknown> = Promise.resolve()

/**
 * Simulates the system once for each seed. To reproduce a failing run exactly, pass `seeds:
 * [seed]`.
 *
 * @throws HF_CONFIG_INVALID if the options do not match the system, HF_MIGRATION_* as in `holdfast
 *   dev`, and HF_SIM_STALLED if a run stops advancing.
 */
export async function simulate(
  system: System,
  options: SimulateOptionsWithEngine,
): Promise<SimulationResult> {
  validateScenario(options)
  const startedMs = stopwatchMs()
  const results = await simulateEach(system, options)
  const result = summarize(results, options, stopwatchMs() - startedMs)
  const [firstSeed = 1] = parseSeeds(options.seeds ?? SEEDS_DEFAULT)
  return withResultCheck(result, options, firstSeed)
}

/**
 * Returns a separate result for each seed, so that results from several processes can be passed to
 * `summarize`.
 */
export async function simulateEach(
  system: System,
  options: SimulateOptionsWithEngine,
): Promise<readonly SeedResult[]> {
  assertPlatformRuns('the simulator')
  return runExclusively(async () =>
    runSeeds(system, options, parseSeeds(options.seeds ?? SEEDS_DEFAULT)),
  )
}

async function runExclusively<T>(work: () => Promise<T>): Promise<T> {
  const simulation = previousSimulation.then(work)
  previousSimulation = Promise.allSettled([simulation])
  return simulation
}

/**
 * Runs `work` with the globals patched, once no other simulation is running (one-simulation-per-process,
 * simulation-restores-globals).
 */
export async function withSimulatedGlobals<T>(work: () => Promise<T>): Promise<T> {
  const run = async (): Promise<T> => {
    const restores = [
      switchToUtc(),
      installGlobals(pgPoolPatches()),
      installRealIoDetector(isPoolTimer),
    ]
    try {
      return await work()
    } finally {
      for (const restore of restores.toReversed()) restore()
    }
  }
  return runExclusively(async () => withWatchdog('the test system', run))
}

/** Reserves database instances until they are passed to `returnPool`. */
export function takePool(postgres: OpenPostgres): InstancePool {
  return idlePools.get(postgres)?.pop() ?? new InstancePool(postgres)
}

/** Makes database instances available again. Nothing may still be using them. */
export function returnPool(postgres: OpenPostgres, pool: InstancePool): void {
  idlePools.set(postgres, [...(idlePools.get(postgres) ?? []), pool])
}

async function runSeeds(
  system: System,
  options: SimulateOptionsWithEngine,
  seeds: readonly number[],
): Promise<readonly SeedResult[]> {
  if (options.programs === undefined) validateNames(system, options)
  validateModules(options.modules)
  const isolatesModules = options.modules instanceof URL
  if (!isolatesModules && (options.isolatedPackages ?? []).length > 0) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail:
        '`isolatedPackages` has no effect unless the modules of Holdfast services are loaded separately for each process',
      fix: 'Set `modules` to the URL of the module that exports the system. For programs, remove the option: they never share a package.',
    })
  }
  const stubs = await withWatchdog('the stubs to load', async () =>
    resolveStubs(system, options.stubs),
  )
  let preparations = await withWatchdog('the migrations to be read', async () =>
    planDatabases(system, options),
  )
  assertHasWorkload(options)
  const refusals = await prepareRefusals(system)
  const results: SeedResult[] = []
  const open = options.database === 'postgres' ? openPrivateServer : options.postgres
  const pool = takePool(open)
  const reset = async (): Promise<readonly PreparedDatabase[]> => {
    if (system.services.length > 0) await warmUp(pool, 'service')
    if (preparations.some(({ worker }) => worker !== undefined)) await warmUp(pool, 'worker')
    return withWatchdog(DATABASE_STARTUP, async () => resetDatabases(pool, preparations))
  }
  let isPoolReusable = true
  const restoreTimeZone = switchToUtc()
  const restoreGlobals = installGlobals(pgPoolPatches())
  const unwatch = installRealIoDetector(isPoolTimer)
  const uninstallModules = isolatesModules
    ? installModuleHooks(options.isolatedPackages ?? [])
    : () => {}
  try {
    const withWorkers =
      options.programs && (await planWorkers(system, { ...options, stubs }, preparations, reset))
    if (withWorkers !== undefined) validateNames(new Workers(system, withWorkers).system, options)
    preparations = withWorkers ?? preparations
    for (const seed of seeds) {
      const run = new Run(seed, system, await reset(), { ...options, stubs, refusals })
      results.push(await withWatchdog(`seed ${seed} to finish`, async () => run.finish()))
      options.onRun?.()
      if (hasReachedViolationLimit(results)) break
    }
  } catch (error) {
    // The abandoned run may still be using the databases.
    isPoolReusable = !isHoldfastError(error, 'HF_SIM_STALLED')
    throw error
  } finally {
    if (isPoolReusable) returnPool(open, pool)
    uninstallModules()
    unwatch()
    restoreGlobals()
    restoreTimeZone()
  }
  saveTranspiled()
  return results
}

/** A sharded service needs an instance for each further shard, and one for their combined rows. */
export async function resetDatabases(
  pool: InstancePool,
  plans: readonly DatabasePlan[],
): Promise<readonly PreparedDatabase[]> {
  const forShards = plans.flatMap(({ shardNames = [], migrations, features }) =>
    shardNames.map(() => ({ migrations, features, warmup: 'service' as const })),
  )
  const own = plans.map(({ migrations, features, users, worker }) => ({
    migrations,
    features,
    warmup: users.some((user) => 'service' in user)
      ? ('service' as const)
      : worker && ('worker' as const),
  }))
  const all = await pool.resetDatabases([...own, ...forShards])
  const spare = all.slice(plans.length)
  const prepared = plans.flatMap((plan, index) => {
    const { shardNames: names = [] } = plan
    const [postgres, combined, ...others] = [all[index], ...spare.splice(0, names.length)]
    const shards = combined && {
      names,
      others: others.filter((each) => each !== undefined),
      combined,
    }
    return postgres === undefined ? [] : [{ ...plan, postgres, shards }]
  })
  for (const database of prepared) await applySetup(database)
  return prepared
}

async function warmUp(pool: InstancePool, kind: WarmupKind): Promise<void> {
  if (!pool.needsWarmupStatements(kind)) return
  pool.setWarmupStatements(
    kind,
    await withWatchdog(DATABASE_STARTUP, async () => collectFrameworkStatements(pool, kind)),
  )
}

/** Checks the options that name handlers and dependencies. */
function validateNames(system: System, options: RunOptions): void {
  validateAllow(system, options)
  checkReplacements(system.services, options.replacements)
}

function assertHasWorkload({ workload }: RunOptions): void {
  if (workload !== undefined) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: 'a seed needs a workload, and the scenario has none',
    fix: "Add one that sends requests, such as `workload: (w) => w.request('shop', { method: 'POST', path: '/orders', body: { id: 1 } })`. Flows run only in the sweep.",
  })
}

function validateModules(modules: unknown): void {
  if (modules === undefined || modules === 'shared' || modules instanceof URL) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `modules must be a URL or 'shared'; got ${JSON.stringify(modules)}`,
    fix: "Pass the URL of the module that exports the system, or 'shared' to turn module isolation off.",
  })
}

function parseSeeds(seeds: number | readonly number[]): readonly number[] {
  const all =
    typeof seeds === 'number' ? Array.from({ length: seeds }, (_, index) => index + 1) : seeds
  const invalid = all.find((seed) => !Number.isInteger(seed) || seed < 0 || seed > 2 ** 32)
  if (invalid === undefined && all.length > 0) return all
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `seeds must contain at least one seed, and each must be an integer from 0 to 2^32; got ${invalid ?? 'none'}`,
  })
}
