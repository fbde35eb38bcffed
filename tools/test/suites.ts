/**
 * Lists the test files and assigns each to a suite, by its folder and its imports. "Test suites" in CONTRIBUTING.md
 * states the rule for contributors.
 */
import { existsSync, globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Job } from './pool.ts'
import { postgresServers, type Server } from './servers.ts'

const TEST_GLOBS = [
  'examples/**/*.test.ts',
  'test/**/*.test.ts',
  'bench/*.test.ts',
  'bench/!(peers)/*.test.ts',
  'packages/*/src/**/*.test.ts',
  'tools/**/*.test.ts',
]

/** Runs a whole cluster. It needs the machine to itself, so it runs only when it is named. */
export const CLUSTER_TEST = 'test/failures/simulation-gap.test.ts'

/** `npm test`, `npm run test:sim` and `npm run test:integration`. */
export const SUITES = ['unit', 'sim', 'integration'] as const

/** The name of a suite. */
export type Suite = (typeof SUITES)[number]

/** `.ci/run`, or `.ci/run --full`. */
export type Level = 'push' | 'full'

/** A job, and the servers that must be installed for it. */
export interface SuiteJob extends Job {
  readonly servers: readonly Server[]
}

type Need = 'simulator' | 'child-process' | 'engines' | 'postgres' | Server

/** What a file needs if it imports one of these names from one of these modules of `test/support`. */
const NEEDS: readonly (readonly [module: string, names: RegExp, need: Need])[] = [
  ['databases.ts', /\bengines\b/, 'engines'],
  ['databases.ts', /\b(postgres|freshPostgresUrl)\b/, 'postgres'],
  ['broker-rig.ts', /\b(Rig|failureOfStart)\b/, 'postgres'],
  ['postgres-server.ts', /./, 'postgres'],
  ['managed-postgres.ts', /./, 'postgres'],
  ['pgbouncer.ts', /./, 'pgbouncer'],
  ['redis-server.ts', /./, 'redis-server'],
  ['kafka-server.ts', /./, 'kafka'],
  ['etcd-server.ts', /./, 'etcd-server'],
  ['browser.ts', /./, 'chromium'],
  ['seaweedfs-server.ts', /./, 'seaweedfs'],
  ['nginx-server.ts', /./, 'nginx'],
  ['prometheus-server.ts', /./, 'prometheus'],
  ['kubernetes-server.ts', /./, 'kubernetes-server'],
  ['kubernetes-server.ts', /./, 'etcd-server'],
  ['docker-compose.ts', /./, 'docker-compose'],
  ['python-service.ts', /./, 'python3'],
  ['go-program.ts', /./, 'go'],
]

/** A file runs the simulator if it imports one of these names from one of these modules. */
const SIMULATOR = /^holdfast-dev\/|\/dev\/src\/|\/pglite\/index|\/simulate\.ts$/
const RUNS_SIMULATION = /\b(simulate\w*|sweep|openPgliteMemory|startTestSystem)\b/

/** Slow or large files that their imports would assign to `npm test`. They run in `npm run test:sim`. */
export const SLOW: readonly string[] = [
  'test/conformance/http/public-api.test.ts',
  'test/conformance/work-queue/events.test.ts',
  'test/conformance/work-queue/rules.test.ts',
  'test/core/events/queued-broker.test.ts',
  'test/dev/map/market-pages.test.ts',
  'test/dev/papers/papers.test.ts',
  'test/failures/hot-shard.test.ts',
  'test/failures/live-resharding.test.ts',
  'test/features/event-sourcing/streams/followers.test.ts',
  'test/features/jobs/unique-keys.test.ts',
  'test/features/sharding/moves/held.test.ts',
  'test/features/workflows/children.test.ts',
]

/**
 * Slow files that have no test of their own for PGlite. A push runs them only on PostgreSQL, unless they are named.
 */
export const ONE_ENGINE: readonly string[] = [
  'test/conformance/work-queue/events.test.ts',
  'test/conformance/work-queue/model.test.ts',
  'test/conformance/work-queue/rules.test.ts',
  'test/features/event-sourcing/streams/followers.test.ts',
  'test/features/schedules/scheduler.test.ts',
  'test/features/sharding/moves/held.test.ts',
  'test/features/workflows/children.test.ts',
]

/** Every test file, relative to the repository's root. */
export function allTestFiles(): readonly string[] {
  // `npm run test:citus` runs `test/citus`, because CI cannot install Citus. `test/package` needs the packed packages.
  const exclude = ['**/node_modules', 'test/citus', 'test/package']
  return [...new Set(TEST_GLOBS.flatMap((glob) => globSync(glob, { exclude }).toSorted()))]
}

/** The jobs of a suite. Both levels have the same files, and each test takes its size from the level. */
export function suiteJobs(suite: Suite, level: Level): readonly SuiteJob[] {
  return allTestFiles()
    .filter((file) => file !== CLUSTER_TEST)
    .filter((file) => level === 'full' || suite === 'integration' || !ONE_ENGINE.includes(file))
    .flatMap((file) => jobsFor(file, suite, level))
}

/** The runs of a file in a suite: none, one, or one for each PostgreSQL version, newest first. */
export function jobsFor(file: string, suite: Suite, level: Level): readonly SuiteJob[] {
  const jobs = allJobsFor(file, suite)
  if (level === 'full' || file === EVERY_COMBINATION) return jobs
  if (!EVERY_VERSION.test(file)) return jobs.slice(0, 1)
  const newest = jobs[0]?.env['TEST_POSTGRES_VERSION']
  return jobs.filter(
    ({ env }) =>
      env['TEST_POSTGRES_VERSION'] === newest || env['TEST_DATABASE_ACCESS'] === undefined,
  )
}

function allJobsFor(file: string, suite: Suite): readonly SuiteJob[] {
  const needs = needsOf(file, new Set())
  const isChaos = file.startsWith('test/chaos/') || file === CLUSTER_TEST
  const others = (
    [
      'redis-server',
      'kafka',
      'etcd-server',
      'chromium',
      'pgbouncer',
      'nginx',
      'seaweedfs',
      'prometheus',
      'kubernetes-server',
      'docker-compose',
      'python3',
      'go',
    ] as const
  ).filter((each) => needs.has(each))
  const job = { file, label: file, env: { TEST_SUITE: suite }, isIsolated: isChaos }
  if (suite !== 'integration') {
    const needsServer = !needs.has('engines') && (needs.has('postgres') || others.length > 0)
    const isSlow = needs.has('simulator') || needs.has('child-process') || SLOW.includes(file)
    if (isChaos || needsServer || suite !== (isSlow ? 'sim' : 'unit')) return []
    // Virtual time never waits, although a timing from a busy machine suggests so. Each further process would have to
    // start and optimize its own PGlite instances.
    const load = needs.has('simulator') ? { isMostlyWaiting: false } : {}
    // To the tests, both suites are the same: they have PGlite and no servers.
    return [{ ...job, ...load, isOptimized: isSlow, env: { TEST_SUITE: 'unit' }, servers: [] }]
  }
  if (!needs.has('postgres') && !needs.has('engines')) {
    return isChaos || others.length > 0 ? [{ ...job, servers: others }] : []
  }
  // Tests of a broker or the browser are slow and are not about the database, so one PostgreSQL version is enough for them.
  const direct = postgresServers()
    .filter((server) => server !== 'postgresql-14' || !NEEDS_15.test(file))
    .slice(0, others.length > 0 || ONE_VERSION.test(file) ? 1 : undefined)
    .map((server) => ({
      file,
      label: `${file} (${server})`,
      env: { TEST_SUITE: suite, TEST_POSTGRES_VERSION: server.replace('postgresql-', '') },
      isIsolated: isChaos,
      servers: [server, ...others],
    }))
  return [...direct, ...(DATABASE_CONFORMANCE.test(file) ? direct.flatMap(variantsOf) : [])]
}

/**
 * Slow files whose SQL other files already run on every PostgreSQL version. They run on the newest
 * one, and `npm run test:extended` runs them on the oldest.
 */
const ONE_VERSION = new RegExp(
  [
    '^test/(chaos|failures|stress)/',
    'conformance/mounting',
    'conformance/routes/frameworks',
    'conformance/own-clients/(behavior|faults)',
    'conformance/streaming/servers',
    'conformance/broker-http',
    'events/dead-letters-cli',
    'events/library/',
    'leaders/rounds',
    'reconciliation/million-rows',
    'regressions/(idle-connections-kept|restore)',
    'workflows/(operators|programs)',
    'sharding/moves/(held|streams)',
  ].join('|'),
)

/** The files that move shards with logical replication, or need `security_invoker` or `transaction_timeout`. */
const NEEDS_15 = new RegExp(
  [
    'moves/(counters|dry-run|existing-service|jobs|logical|pending-work|schema-changes|streams)',
    'deletion-to-cdc',
    'auth/tenant-leaks',
    'half-sent-batch',
  ].join('|'),
)

/** The files that run on every PostgreSQL version for a push. The others do so only with `--full`. */
const EVERY_VERSION =
  /^test\/conformance\/(compensation|database|inbox|lease|migrate|round)|events\/cost/

/** The files that also run through PgBouncer, and with a restricted role in a shared database. */
const DATABASE_CONFORMANCE =
  /^test\/conformance\/(compensation|database(-values|-concurrency)?|inbox(-races)?|lease-store|round-trips)\.test\.ts$/

/** A push runs those variants on every PostgreSQL version for this file, and on the newest for the others. */
const EVERY_COMBINATION = 'test/conformance/database.test.ts'

function variantsOf(job: SuiteJob): readonly SuiteJob[] {
  return (['pgbouncer', 'restricted'] as const).map((access) => ({
    ...job,
    label: `${job.label.slice(0, -1)}, ${access})`,
    env: { ...job.env, TEST_DATABASE_ACCESS: access },
    servers: access === 'pgbouncer' ? [...job.servers, access] : job.servers,
  }))
}

/** Follows the file's imports through the helper modules under `test/`. */
function needsOf(file: string, visited: Set<string>): ReadonlySet<Need> {
  visited.add(file)
  const imports = readFileSync(file, 'utf8').matchAll(/^import (?!type )([^']+) from '([^']+)'/gm)
  return new Set(
    [...imports].flatMap(([, names = '', specifier = '']) => {
      if (specifier === 'node:child_process') return ['child-process' as const]
      if (SIMULATOR.test(specifier) && RUNS_SIMULATION.test(names)) return ['simulator' as const]
      if (!specifier.startsWith('.')) return []
      const path = join(dirname(file), specifier)
      // A path that does not exist is an import in a fixture's source text.
      if (!/(^|\/)test\//.test(path) || visited.has(path) || !existsSync(path)) return []
      const rules = NEEDS.filter(([module]) => path.endsWith(join('test/support', module)))
      if (rules.length === 0) return [...needsOf(path, visited)]
      return rules.filter(([, pattern]) => pattern.test(names)).map(([, , need]) => need)
    }),
  )
}
