/**
 * Implements `npm run test:extended -- stress events|backlog|snapshot|kills`, which stress-tests event delivery
 * on a real PostgreSQL server, or crash recovery of the embedded database. It prints one line of
 * JSON and exits with code 1 if a check fails.
 *
 * `events`: no event is lost, duplicated or reordered. The options are `--events N` (100,000),
 * `--keys N` (200) and `--writers N` (32). `--no-faults` disables pauses, failures, lost responses,
 * restarts and open transactions, to measure throughput.
 *
 * `backlog`: a backlog of `--events N` drains at 80% or more of the rate of a backlog of 50,000.
 *
 * `snapshot`: a transaction left open for `--minutes N` (10) slows the relay by at most a factor of
 * two, is reported by name, and has no lasting effect.
 *
 * `kills`: an embedded database keeps all acknowledged data when it is killed after any file
 * change.
 */
import { parseArgs } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { startPostgres } from '../support/postgres-server.ts'
import { stressBacklog } from './backlog.ts'
import { stressEvents } from './events.ts'
import { every } from './every.ts'
import { stressKills } from './kills.ts'
import { stressSnapshot } from './snapshot.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    events: { type: 'string', default: '100000' },
    keys: { type: 'string', default: '200' },
    writers: { type: 'string', default: '32' },
    minutes: { type: 'string', default: '10' },
    'no-faults': { type: 'boolean', default: false },
  },
})

const runs: Readonly<Record<string, () => Promise<boolean>>> = {
  events: () => onPostgres(events),
  backlog: () => onPostgres(backlog),
  snapshot: () => onPostgres(snapshot),
  kills,
}
const run = runs[positionals[0] ?? '']

if (run === undefined) {
  process.stderr.write(
    'usage: npm run test:extended -- stress events [--events N] [--keys N] [--writers N] [--no-faults]\n' +
      '       npm run test:extended -- stress backlog [--events N]\n' +
      '       npm run test:extended -- stress snapshot [--minutes N]\n' +
      '       npm run test:extended -- stress kills\n',
  )
  process.exit(2)
}

if (!(await run())) process.exitCode = 1

async function onPostgres(check: (url: string) => Promise<boolean>): Promise<boolean> {
  const server = await startPostgres()
  try {
    return await check(server.url)
  } finally {
    await server.stop()
  }
}

/** Returns whether all invariants of `events.ts` held. */
async function events(url: string): Promise<boolean> {
  const faults = values['no-faults']
    ? {
        pauseMsMax: 0,
        shouldRollBack: () => false,
        savepoints: false,
        shouldLoseResponse: () => false,
        shouldRestart: () => false,
        heldOpen: false,
      }
    : {
        pauseMsMax: 8,
        shouldRollBack: every(20),
        savepoints: true,
        shouldLoseResponse: every(100),
        shouldRestart: every(1_000),
        heldOpen: true,
      }
  const report = await stressEvents({
    ...faults,
    url,
    name: 'stress',
    events: Number(values.events),
    keys: Number(values.keys),
    writers: Number(values.writers),
  })
  print(report)
  return report.stuck + report.lost + report.duplicates + report.phantoms + report.inversions === 0
}

/** Returns whether the long backlog drained nearly as fast as the short one. */
async function backlog(url: string): Promise<boolean> {
  setFlagsFromString('--expose-gc')
  // The flag adds a global `gc` function, which has no type declaration.
  const collect = runInNewContext('gc') as () => void
  const report = await stressBacklog(url, Number(values.events), collect)
  print(report)
  return report.ratio >= 0.8
}

/**
 * Returns whether the slowdown was within the limit, the transaction was reported, and the relay
 * recovered.
 */
async function snapshot(url: string): Promise<boolean> {
  const report = await stressSnapshot(url, Number(values.minutes))
  print(report)
  const hasRecovered = report.afterwards >= report.before / 2
  return report.slowdown <= 2 && hasRecovered && report.report.includes('forgotten')
}

/** Returns whether the database recovered from every kill. */
async function kills(): Promise<boolean> {
  const report = await stressKills()
  print(report)
  return report.kills > 1 && report.failures.length === 0
}

function print(report: object): void {
  process.stdout.write(`${JSON.stringify(report)}\n`)
}
