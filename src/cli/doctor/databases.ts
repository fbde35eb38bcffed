/**
 * Runs the checks of `holdfast doctor` on the database of each service.
 */
import {
  connectionsPerInstance,
  fitPoolSizeOf,
  listenUrlOf,
  postgresOptionsOf,
  replicaOptionsOf,
} from '../../serve/connections.ts'
import { connectPostgres } from '../../core/db/postgres/pool.ts'
import { detectPoolerMode } from '../../core/db/postgres/pooler-mode.ts'
import { findListenProblem } from '../../core/db/postgres/listen-url.ts'
import type { Database } from '../../core/db/database.ts'
import { type Distribution, distributionOf } from '../../services/context/distribution.ts'
import { findNonAtomicWrites } from '../../core/db/atomic-commit.ts'
import { hasCitus } from '../../core/db/distribution.ts'
import { distributed } from '../../extensions/citus/distributed.ts'
import { openDatabase } from '../../core/db/create-database.ts'
import { verifySearchPath } from '../../core/db/schema-owner.ts'
import type { Config } from '../../services/config/config.ts'
import type { Service } from '../../services/model/service.ts'
import type { System } from '../../services/model/system.ts'
import { WORKER } from '../../core/model/worker-name.ts'
import type { Clock } from '../../core/base/world/world.ts'
import { nodeRandom, nodeTimers } from '../../core/base/world/node.ts'
import { featureTablesOf } from '../project/features.ts'
import { isStoredSystem } from '../project/read-system.ts'
import {
  type CheckResult,
  fail,
  fromError,
  pass,
  REQUEST_MS_MAX,
  runCheck,
  unknown,
  type Verdict,
} from './check.ts'
import { checkBudget, type Demand, readLimits } from './connection-budget.ts'
import { checkExposure } from './exposure.ts'
import { checkInbox } from './inbox.ts'
import { checkOrphanedWork } from './orphaned-work.ts'
import { readRow } from './read-rows.ts'
import {
  checkClock,
  checkMigrations,
  checkPrimary,
  checkPrivileges,
  checkRestore,
  checkTransactions,
  checkVersion,
} from './server-checks.ts'
import { checkReplicas } from '../../extensions/replicas/commands/doctor.ts'
import { checkWorkflows } from './workflows.ts'
import { checkStandbys } from '../../extensions/quorum/commands/doctor.ts'
import { checkTenancy } from './tenancy.ts'
import { workOf } from '../../services/context/service-work.ts'
import { isDevelopmentOrTest } from '../../services/config/node-env.ts'

/** What the checks need to know about the deployment. */
export interface Deployment {
  readonly system: System
  readonly config: Config
  readonly nodeEnv: string | undefined
  /** How many instances of each service run at the same time. */
  readonly instances: number
  /** How many clients the pooler accepts. A client cannot read that limit. */
  readonly poolerMaxClients?: number | undefined
  readonly clock: Clock
  readonly transactionAgeMsMax: number
}

type Postgres = NonNullable<ReturnType<typeof postgresOptionsOf>>

/** The database of a service or a shard. */
interface Server {
  readonly database: Database
  readonly postgres: Postgres
  readonly listenUrl: string | undefined
}

/** The results for one service, without the budget, which depends on the other services. */
interface ServiceReport {
  readonly results: readonly CheckResult[]
  readonly demand?: Demand | undefined
}

/** Checks the databases of all services concurrently, with one connection each. */
export async function checkDatabases(
  services: readonly Service[],
  deployment: Deployment,
): Promise<readonly CheckResult[]> {
  const reports = await Promise.all(
    services.flatMap((service) =>
      (deployment.config.shards.get(service.name) ?? [undefined]).map(async (shard) => {
        const subject = shard === undefined ? service.name : `${service.name}/${shard.name}`
        const { results, demand } = await checkService(service, deployment, shard?.name)
        return { subject, demand, results: results.map((each) => Object.assign(each, { subject })) }
      }),
    ),
  )
  const demands = reports.flatMap(({ demand }) => demand ?? [])
  return reports.flatMap(({ subject, results, demand }) =>
    demand === undefined
      ? results
      : [...results, { check: 'connection-budget', subject, ...checkBudget(demand, demands) }],
  )
}

async function checkService(
  service: Service,
  deployment: Deployment,
  shard: string | undefined,
): Promise<ServiceReport> {
  const only = (verdict: Verdict): ServiceReport => ({
    results: [{ check: 'database', subject: service.name, ...verdict }],
  })
  let database: Database | undefined
  try {
    const postgres = postgresOptionsOf(deployment.config, service, shard)
    if (postgres === undefined) return only(judgeEmbedded(service, deployment))
    const world = { clock: deployment.clock, timers: nodeTimers, random: nodeRandom }
    database = openDatabase(connectPostgres({ ...postgres, poolSize: 1 }), world)
    await readRow(database, 'select 1')
    // With a wrong search path, the other checks would describe an empty database.
    await verifySearchPath(database, service.name)
    const listenUrl = listenUrlOf(deployment.config, service, shard)
    return await checkServer(service, deployment, { database, postgres, listenUrl })
  } catch (error) {
    return only(fromError(error, 'fail'))
  } finally {
    await database?.close()
  }
}

/** An embedded database is not opened, because that writes to its files and locks them. */
function judgeEmbedded({ db }: Service, { nodeEnv }: Deployment): Verdict {
  const fix = 'Set DATABASE_URL as in the deployment.'
  return db.durability === 'quorum' && !isDevelopmentOrTest(nodeEnv)
    ? fail("durability is 'quorum', but an embedded database has no standbys", fix)
    : unknown('the database is embedded, and is not inspected', fix)
}

async function checkServer(
  service: Service,
  { system, config, instances, poolerMaxClients, clock, transactionAgeMsMax }: Deployment,
  { database, postgres, listenUrl }: Server,
): Promise<ServiceReport> {
  const run = (check: string, work: () => Verdict | Promise<Verdict>): Promise<CheckResult> =>
    runCheck(check, service.name, needsCode(check, service, system) ? reportMissingCode : work)
  const poolSize = await fitPoolSizeOf(config, system, service, postgres)
  let demand: Demand | undefined
  const pooler = await run('pooler', async () => {
    const mode = await detectPoolerMode(postgres)
    const connections = instances * connectionsPerInstance(service, poolSize)
    if (mode === 'direct') {
      demand = { ...(await readLimits(database)), connections }
      return pass('a direct connection')
    }
    if (poolerMaxClients !== undefined) {
      const limits = { clientsMax: poolerMaxClients, isSharing: mode === 'transaction' }
      demand = { ...(await readLimits(database)), connections, pooler: limits }
    }
    const advice = listenUrl
      ? ''
      : '. Set DATABASE_LISTEN_URL, so that new work starts without polling'
    return pass(`a pooler in ${mode} mode, which is supported${advice}`)
  })
  const features = featureTablesOf(service, config)
  // A worker detects Citus, whereas a service declares it.
  const isDetected = service.name === WORKER && (await hasCitus(database))
  const distribution = distributionOf(isDetected ? distributed(service.db) : service.db)
  const results = await Promise.all([
    run('database', () => checkPrimary(database)),
    run('postgres-version', () => checkVersion(database)),
    run('privileges', () => checkPrivileges(database)),
    run('standbys', () => checkStandbys(database, service.db.durability)),
    run('clock-skew', () => checkClock(database, clock)),
    run('long-transactions', () => checkTransactions(database, transactionAgeMsMax)),
    // These come last, because a running migration can make them wait for a lock.
    run('restore', () => checkRestore(database)),
    run('migrations', () => checkMigrations(database, service, features)),
    run('atomic-commit', async () => {
      const options = { timeoutMs: REQUEST_MS_MAX, readOnly: true }
      const error = await database.transaction(options, (tx) =>
        findNonAtomicWrites(tx, service.name, distribution !== undefined),
      )
      return error ? fromError(error, 'fail') : pass('no writable table commits separately')
    }),
    run('exposure', () => checkExposure(database, service)),
    run('inbox', () => checkInbox(database, service)),
  ])
  results.push(...(await checkStoredWork(database, service, system)))
  if (listenUrl) results.push(await run('listen-url', () => checkListenUrl(postgres, listenUrl)))
  const { tenancy } = service
  if (tenancy !== undefined)
    results.push(await run('tenancy', () => checkTenancy(database, tenancy.role)))
  const replicas = replicaOptionsOf(config, service)
  if (distribution !== undefined)
    results.push(await run('citus', () => checkCluster(distribution, service, config, database)))
  results.push(...(await checkReplicas(service.name, { primary: postgres, replicas }, clock)))
  if (demand !== undefined) return { results: [...results, pooler], demand }
  const budget = await run('connection-budget', () =>
    unknown(
      `each instance opens up to ${connectionsPerInstance(service, poolSize)} connections, but the limits on the way to the server are not visible`,
      'Behind a pooler, pass its max_client_conn as --pooler-max-clients.',
    ),
  )
  return { results: [...results, pooler, budget] }
}

async function checkListenUrl(postgres: Postgres, url: string): Promise<Verdict> {
  const problem = await findListenProblem(postgres, url)
  return problem
    ? fromError(problem, 'fail')
    : pass('it receives notifications from the same database')
}

/** A worker has no migrations, events or commands, so its code would add nothing to these checks. */
const SERVICE_CHECKS = new Set(['migrations', 'atomic-commit', 'inbox', 'orphaned-work'])

function needsCode(check: string, { name }: Service, system: System): boolean {
  return isStoredSystem(system) && name !== WORKER && SERVICE_CHECKS.has(check)
}

function reportMissingCode(): Verdict {
  const fix = 'Pass the file that exports your jobs or your system, such as dist/jobs.js.'
  return unknown("this check needs the application's code", fix)
}

async function checkStoredWork(
  database: Database,
  service: Service,
  system: System,
): Promise<readonly CheckResult[]> {
  const isStored = isStoredSystem(system)
  // The jobs of a stored system are not those of a release that is about to start.
  const declared = isStored ? { ...service, jobs: [] } : service
  const orphaned = await runCheck('orphaned-work', service.name, () =>
    needsCode('orphaned-work', service, system)
      ? reportMissingCode()
      : checkOrphanedWork(database, declared, system),
  )
  if (isStored) return [orphaned, await runCheck('workflows', service.name, reportMissingCode)]
  return [orphaned, ...(await checkWorkflows(database, workOf(system, service)))]
}

async function checkCluster(
  distribution: Distribution,
  service: Service,
  config: Config,
  database: Database,
): Promise<Verdict> {
  let problems
  try {
    await distribution.verifyService(service, database, replicaOptionsOf(config, service).size > 0)
    problems = await distribution.inspect(service, database)
  } catch (error) {
    return fromError(error, 'fail')
  }
  if (problems.length === 0) return pass('every worker is reachable and fit for two-phase commit')
  const fixes = new Set(problems.map(({ fix }) => fix))
  return fail(problems.map(({ detail }) => detail).join('; '), [...fixes].join(' '))
}
