/**
 * Lists the test files, and says how each runs. A file's suffix alone decides that:
 *
 *   .test.ts          The fast suite: no server, about four CPU seconds at most, and only the root's packages.
 *   .sql.test.ts      The same on PGlite, and again on PostgreSQL in the integration suite.
 *   .slow.test.ts     The slow suite: simulations, child processes and other libraries, but no server.
 *   .pg.test.ts       The integration suite, on PostgreSQL. `--full` adds PGlite to `engines`, and the oldest version.
 *   .matrix.test.ts   The integration suite, on PGlite, each version, PgBouncer and a restricted role.
 *   .system.test.ts   The integration suite, with real processes or other servers, and the newest PostgreSQL.
 *   .full.test.ts     Like `.system.test.ts`, but only with `--full`.
 *
 * The files of `BEHIND_PROXIES` also run behind imitations of the proxies of Supabase and Neon.
 */
import { globSync } from 'node:fs'
import type { Job } from './pool.ts'
import { INTEGRATION_SERVERS, POSTGRES_VERSIONS, type Server } from './servers.ts'

const TEST_GLOBS = [
  'test/**/*.test.ts',
  'examples/**/*.test.ts',
  'bench/**/*.test.ts',
  'src/**/*.test.ts',
  'packages/*/src/**/*.test.ts',
  'tools/**/*.test.ts',
]

/** These folders have commands of their own, because their tests need Citus or the packed packages. */
const OWN_COMMANDS = ['test/citus', 'test/package']

/** The conformance tests of the queue and of the application's transaction. A push runs only the first two. */
const BEHIND_PROXIES = [
  'test/conformance/work-queue/model.pg.test.ts',
  'test/conformance/own-clients/situations.pg.test.ts',
  'test/conformance/work-queue/rules.pg.test.ts',
  'test/conformance/work-queue/events.pg.test.ts',
  'test/conformance/own-clients/faults.pg.test.ts',
  'test/conformance/own-clients/rollback.pg.test.ts',
]

/** The suites, in the order in which they run. */
export const SUITES = ['fast', 'slow', 'integration'] as const

/** The name of a suite. */
export type Suite = (typeof SUITES)[number]

/** `.ci/run`, or `.ci/run --full`. */
export type Level = 'push' | 'full'

/** A job, its suite, and the servers that must be installed for it. */
export interface SuiteJob extends Job {
  readonly suite: Suite
  readonly servers: readonly Server[]
}

type PostgresVersion = (typeof POSTGRES_VERSIONS)[number]

const [NEWEST, OLDEST] = POSTGRES_VERSIONS

/** Every test file, relative to the repository's root. */
export function allTestFiles(): readonly string[] {
  const exclude = ['**/node_modules', ...OWN_COMMANDS]
  return TEST_GLOBS.flatMap((glob) => globSync(glob, { exclude }).toSorted())
}

/** The runs of a file. Throws if its suffix is unknown. */
export function jobsFor(file: string, level: Level): readonly SuiteJob[] {
  const ifFull = (...jobs: readonly SuiteJob[]) => (level === 'full' ? jobs : [])
  const suffix = /\.([a-z]+)\.test\.ts$/.exec(file)?.[1]
  switch (suffix) {
    case undefined:
      return [withoutServers(file, 'fast')]
    case 'sql':
      return [
        withoutServers(file, 'fast'),
        onPostgres(file, NEWEST),
        ...ifFull(onPostgres(file, OLDEST)),
      ]
    case 'slow':
      return [withoutServers(file, 'slow')]
    case 'pg':
      if (level === 'push') return [onPostgres(file, NEWEST), ...behindProxies(file, level)]
      return [onBothEngines(file), onPostgres(file, OLDEST), ...behindProxies(file, level)]
    case 'matrix':
      return [
        onBothEngines(file),
        onPostgres(file, OLDEST),
        ...withOtherAccess(file, NEWEST),
        ...ifFull(...withOtherAccess(file, OLDEST)),
      ]
    case 'system':
      return [withAllServers(file)]
    case 'full':
      return ifFull(withAllServers(file))
    default:
      throw new Error(`${file} has an unknown suffix. CONTRIBUTING.md lists the suffixes.`)
  }
}

function withoutServers(file: string, suite: Suite): SuiteJob {
  const env = { TEST_ENGINES: 'pglite' }
  return { file, label: file, env, suite, servers: [], isOptimized: suite === 'slow' }
}

function onPostgres(file: string, version: PostgresVersion): SuiteJob {
  return {
    file,
    label: `${file} (PostgreSQL ${version})`,
    env: { TEST_ENGINES: 'postgres', TEST_POSTGRES_VERSION: version },
    suite: 'integration',
    servers: [`postgresql-${version}`],
  }
}

function onBothEngines(file: string): SuiteJob {
  const job = onPostgres(file, NEWEST)
  return { ...job, label: file, env: { ...job.env, TEST_ENGINES: 'pglite,postgres' } }
}

function behindProxies(file: string, level: Level): readonly SuiteJob[] {
  const files = level === 'full' ? BEHIND_PROXIES : BEHIND_PROXIES.slice(0, 2)
  return files.includes(file) ? withOtherAccess(file, NEWEST, ['supavisor', 'neon']) : []
}

function withOtherAccess(
  file: string,
  version: PostgresVersion,
  ways: readonly string[] = ['pgbouncer', 'restricted'],
): readonly SuiteJob[] {
  const job = onPostgres(file, version)
  return ways.map((access) => ({
    ...job,
    label: `${file} (PostgreSQL ${version}, ${access})`,
    env: { ...job.env, TEST_DATABASE_ACCESS: access },
    servers: [...job.servers, 'pgbouncer'],
  }))
}

function withAllServers(file: string): SuiteJob {
  return { ...onPostgres(file, NEWEST), label: file, servers: INTEGRATION_SERVERS }
}
