/**
 * `npm run bench -- endurance [--minutes N] [--rate N]`: enqueues at half the drain rate, while retention and autovacuum
 * are at work. It fails if the end of the run is slower than its beginning, or if a table or an index keeps growing.
 */
import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import { findGrowth, MINUTE_MS, type Point, windowsOf } from '../../test/soak/trends.ts'
import { type Metric, type Sample, valueOf } from '../method/benchmark.ts'
import { queryRows } from '../method/postgres.ts'
import { round } from '../method/report.ts'
import { runRounds, selectSubjects } from '../method/rounds.ts'
import { canReadServerCpu, measureCpu } from '../method/server-cpu.ts'
import { median } from '../method/statistics.ts'
import { MIB } from '../method/usage.ts'
import { queueBenchmarks } from './bench.ts'
import { deploy } from './deployment.ts'

/** Numbers of intervals. In a run of 30 minutes, each takes 10 seconds, and the first and last five minutes are compared. */
const INTERVALS = { warmUp: 6, measured: 180, compared: 30, perLine: 6 }
/** The fraction of the requested rate that the run must reach. */
const RATE_MIN = 0.9
const GROWTH_MIB = { amount: 1, ratio: 0.1 }

/** `worseMax` is the fraction by which the end may be worse than the beginning. */
const METRICS: readonly (Metric & { readonly worseMax: number })[] = [
  { name: 'rate', unit: 'jobs/s', better: 'higher', worseMax: 0.05 },
  { name: 'p50Ms', unit: 'ms to start at p50', better: 'lower', worseMax: 0.2 },
  { name: 'p95Ms', unit: 'ms to start at p95', better: 'lower', worseMax: 0.2 },
  { name: 'serverUs', unit: "µs of PostgreSQL's CPU per job", better: 'lower', worseMax: 0.1 },
]

/** Every table and index of Holdfast, so that a new one is checked without being listed here. */
const SELECT_SIZES = `
  select relname as name, pg_table_size(oid)::float8 / ${MIB} as mib
  from pg_class
  where relnamespace = 'hf'::regnamespace
    and relkind in ('r', 'i')
  order by relname`

interface Interval {
  readonly speed: Sample
  /** By the name of the table or index. */
  readonly sizesMib: Sample
}

const { values } = parseArgs({
  options: { minutes: { type: 'string', default: '30' }, rate: { type: 'string' } },
})
const durationMs = Number(values.minutes) * MINUTE_MS
const intervalMs = durationMs / INTERVALS.measured
assert.ok(durationMs > 0, `--minutes must be a positive number, not '${values.minutes}'.`)
assert.ok(canReadServerCpu, "This run reads PostgreSQL's CPU time, which needs Linux.")
const perSecond = values.rate === undefined ? (await measureDrainRate()) / 2 : Number(values.rate)
assert.ok(perSecond > 0, `--rate must be a positive number, not '${values.rate}'.`)

console.log(`Enqueuing ${Math.round(perSecond)} jobs per second for ${values.minutes} minutes.`)
const recorded = await record()
const failures = [...findSlowdowns(recorded), ...findGrowingRelations(recorded)]
const reached = levelOf(recorded, 'rate')
if (reached < RATE_MIN * perSecond) failures.push(`The run reached only ${reached} jobs/s.`)
console.log(
  failures.length === 0 ? 'Passed.' : failures.map((each) => `FAILED  ${each}`).join('\n'),
)
process.exitCode = failures.length === 0 ? 0 : 1

async function measureDrainRate(): Promise<number> {
  const drain = selectSubjects(queueBenchmarks['drain'] ?? assert.fail(), ['holdfast'])
  const { subjects } = await runRounds(drain, 3, (line) => console.error(`drain: ${line}`))
  return median(subjects[0]?.values['rate'] ?? [])
}

async function record(): Promise<readonly Interval[]> {
  await using resources = new AsyncDisposableStack()
  const deployment = await deploy(resources, 'holdfast', { hasShortRetention: true })
  const producer = await deployment.startProducer({ isDelayed: false })
  const worker = await deployment.startWorker()

  /** An interval lasts until its last job has started, so a worker that falls behind lowers the rate. */
  const runInterval = async (): Promise<Sample> => {
    await worker.run('begin')
    const startMs = performance.now()
    const count = valueOf(await producer.run('enqueueAtRate', perSecond, intervalMs), 'count')
    await worker.run('waitForStarts', count)
    const rate = (1_000 * count) / (performance.now() - startMs)
    return { rate, ...(await worker.run('end', count)) }
  }

  for (let count = 0; count < INTERVALS.warmUp; count += 1) await runInterval()
  const intervals: Interval[] = []
  while (intervals.length < INTERVALS.measured) {
    const speed = await measureCpu(deployment.servers, runInterval)
    const sizes = await queryRows(deployment.directUrl, SELECT_SIZES)
    intervals.push({
      speed,
      sizesMib: Object.fromEntries(sizes.map(({ name, mib }) => [name, mib])),
    })
    if (intervals.length % INTERVALS.perLine > 0) continue
    const latest = intervals.slice(-INTERVALS.perLine)
    const levels = METRICS.map(({ name, unit }) => `${levelOf(latest, name)} ${unit}`)
    const totalMib = round(sizes.reduce((sum, { mib }) => sum + mib, 0))
    console.log(
      `${round((intervals.length * intervalMs) / MINUTE_MS)} min: ${levels.join(', ')}, ${totalMib} MiB`,
    )
  }
  return intervals
}

/** A latency is the median of the intervals. The others are means, because purges and vacuums run in only some of them. */
function levelOf(intervals: readonly Interval[], name: string): number {
  const all = intervals.map(({ speed }) => valueOf(speed, name))
  return round(
    name.endsWith('Ms') ? median(all) : all.reduce((sum, each) => sum + each) / all.length,
  )
}

function findSlowdowns(intervals: readonly Interval[]): readonly string[] {
  return METRICS.flatMap(({ name, unit, better, worseMax }) => {
    const first = levelOf(intervals.slice(0, INTERVALS.compared), name)
    const last = levelOf(intervals.slice(-INTERVALS.compared), name)
    console.log(`${unit}: ${first} at the beginning, ${last} at the end`)
    const worse = better === 'higher' ? 1 - last / first : last / first - 1
    return worse > worseMax ? [`${unit}: ${Math.round(100 * worse)}% worse at the end`] : []
  })
}

function findGrowingRelations(intervals: readonly Interval[]): readonly string[] {
  return Object.keys(intervals.at(-1)?.sizesMib ?? {}).flatMap((name) => {
    const points = intervals.map(({ sizesMib }, index): Point => [
      index * intervalMs,
      sizesMib[name] ?? 0,
    ])
    const levels = findGrowth(points, windowsOf(durationMs), GROWTH_MIB)
    return levels === undefined
      ? []
      : [`${name} keeps growing: ${levels.map(round).join(', ')} MiB`]
  })
}
