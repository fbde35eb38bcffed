/**
 * `npm run test:extended -- isolation FOLDER`: compares both database engines of the simulator with a plain server.
 *
 * The tests are not in this repository. FOLDER holds `.spec` files from `src/test/isolation/specs` of
 * PostgreSQL's sources, and `postgres.md` from github.com/ept/hermitage.
 *
 * Exits with 1 if the PostgreSQL engine differs from the plain server, or if PGlite gives an outcome
 * that PostgreSQL cannot give without saying so.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { Client } from 'pg'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { selectSimulatorPrograms, startPostgres } from '../../support/postgres-server.ts'
import { readHermitage, readSpec } from './read-specs.ts'
import { type Outcome, runSchedule, type Schedule } from './schedule.ts'
import { judgePglite, simulateSchedule } from './simulate-schedule.ts'

/**
 * Matches what depends on real time or on the server's processes. `deadlock_timeout` chooses the victim
 * of a deadlock, which in the simulator is always the transaction that closes the cycle. A prepared
 * transaction would outlive its permutation on the plain server.
 */
const UNSUPPORTED =
  /deadlock_timeout|\bpg_(?:sleep|backend_pid|stat\w*|locks|cancel_backend|terminate_backend)\b|parallel|prepare transaction/i

const folder = process.argv[2] ?? assert.fail('Usage: npm run test:extended -- isolation FOLDER')
selectSimulatorPrograms()
const server = await startPostgres([
  'deadlock_timeout=5ms',
  'autovacuum=off',
  'max_prepared_transactions=4',
])
const totals = new Map<string, number>()
try {
  for (const file of readdirSync(folder).filter((name) => /\.(?:spec|md)$/.test(name))) {
    const text = readFileSync(join(folder, file), 'utf8')
    const verdicts: string[] = []
    for (const schedule of file.endsWith('.md') ? readHermitage(text) : readSpec(text))
      verdicts.push(...(await compare(schedule)))
    for (const each of verdicts) totals.set(each, (totals.get(each) ?? 0) + 1)
    const counts = Array.from(
      Map.groupBy(verdicts, String),
      ([verdict, { length }]) => `${length} ${verdict}`,
    )
    console.log(`${file}: ${counts.join(', ')}`)
  }
} finally {
  await server.stop()
}
console.log(Object.fromEntries([...totals].toSorted(([one], [other]) => one.localeCompare(other))))
process.exit(totals.has('postgres differs') || totals.has('pglite impossible') ? 1 : 0)

async function compare(schedule: Schedule): Promise<readonly string[]> {
  if (UNSUPPORTED.test(JSON.stringify(schedule))) return ['unsupported']
  const plain = await runOnPlainServer(schedule).catch(() => undefined)
  // A permutation is invalid if a session waits forever, or if its setup needs PostgreSQL's test build.
  if (plain === undefined || plain.results.includes(null)) return ['invalid']
  const [postgres, pglite] = [
    await simulateSchedule('postgres', schedule),
    await simulateSchedule('pglite', schedule),
  ]
  const isSame = isDeepStrictEqual(
    [postgres.results, postgres.waited],
    [plain.results, plain.waited],
  )
  const verdict = await judgePglite(schedule, pglite, async (each) =>
    each === schedule ? plain : runOnPlainServer(each),
  )
  if (!isSame) printDifference(schedule, plain, postgres)
  // The rows that PGlite has rolled back take up positions too, as those of any aborted transaction would.
  if (/\bctid\b/.test(JSON.stringify(schedule.steps)))
    return [`postgres ${isSame ? 'same' : 'differs'}`]
  if (verdict === 'impossible') printDifference(schedule, plain, pglite)
  return [`postgres ${isSame ? 'same' : 'differs'}`, `pglite ${verdict}`]
}

async function runOnPlainServer(schedule: Schedule): Promise<Outcome> {
  await queryOnce(
    server.url,
    'drop schema public cascade; create schema public; grant usage on schema public to public',
  )
  return runSchedule(schedule, { config: { connectionString: server.url }, pauseMs: 60, isBlocked })
}

function printDifference({ steps }: Schedule, expected: Outcome, actual: Outcome): void {
  for (const [index, { session, sql }] of steps.entries()) {
    const [one, other] = [formatStep(expected, index), formatStep(actual, index)]
    console.log(
      `  ${session}: ${sql.replaceAll(/\s+/g, ' ').trim()} -> ${one === other ? one : `${other}, INSTEAD OF ${one}`}`,
    )
  }
}

async function isBlocked(control: Client, pid: number, pids: readonly number[]): Promise<boolean> {
  const text = 'select where pg_isolation_test_session_is_blocked($1, $2)'
  return (await control.query(text, [pid, pids])).rowCount === 1
}

function formatStep({ results, waited }: Outcome, index: number): string {
  return `${waited[index] ? 'waited, ' : ''}${results[index]}`
}
