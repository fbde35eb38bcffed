/**
 * Turns the stored statistics, and a sample of what has arrived since, into the points of charts.
 */
import { assert } from '../../base/errors/assert.ts'
import type { Database } from '../../db/database.ts'
import { epochMs } from '../../db/sql-times.ts'
import { addCounts, type BoundedCount, selectNames, selectRows } from '../search/bounded-reads.ts'
import { countEndings } from './endings.ts'
import {
  addTo,
  type Counter,
  type Counts,
  IntervalSet,
  type Observation,
  percentileOf,
  type Period,
  PERIODS,
  startOf,
} from './intervals.ts'
import { countNewlyReady, type Sample, takeSample, toObservations } from './sample.ts'

/** Milliseconds, within 9%. They are null if nothing was measured. */
export type Percentiles = Readonly<Record<'p50' | 'p95', number | null>>

/** One interval of a chart. `Counter` explains the counts. */
export interface ChartPoint extends Readonly<
  Record<'arrived' | 'completed' | 'rejected' | 'failed' | 'errors', number>
> {
  readonly atMs: number
  /** The most ready items that a sample has found. */
  readonly backlog: number
  /** From being due to getting a slot. */
  readonly wait: Percentiles
  /** Of a job's attempts, or of a run from its start to its end. */
  readonly duration: Percentiles
}

/** The items that are ready. A capped count includes what the last stored sample has found. */
export interface Backlog extends BoundedCount {
  /** The growth per minute in the last two minutes or, as a negative number, the decline in the last five. */
  readonly perMinute: number
}

/** The statistics of one database for one period. */
export interface Statistics {
  readonly period: Period
  readonly nowMs: number
  readonly intervals: IntervalSet
  readonly samples: ReadonlyMap<string, Sample>
}

const SAMPLE_BUDGET = 20_000
const TREND_MINUTES = 5

/** Reads the statistics of one name, or those of all names without their histograms. @throws HF_DB_* (effect none) */
export async function readStatistics(
  database: Database,
  period: Period,
  name: string | undefined,
): Promise<Statistics> {
  const { widthMs, length } = PERIODS[period]
  // One statement reads the intervals and the end of their last sample, so that no arrival is counted twice.
  const [stored] = await selectRows<{
    nowMs: number
    sampledMs: number | null
    rows: Observation[] | null
  }>(
    database,
    (bind) => `
      select ${epochMs('now()')} + 1 as "nowMs",
        (select ${epochMs('taken_at')} from hf.job_sample) as "sampledMs",
        json_agg(stored) as rows
      from (${selectNames(bind, name, 'job_statistic')}) as queue, lateral (
        select name, ${epochMs('at')} as "atMs", counts, backlog, backlog_max as "backlogMax"
          ${name === undefined ? '' : ', waits, durations'}
        from hf.job_statistic
        where (name, width_ms) = (queue.name, ${widthMs})
        order by at desc
        limit ${length + 1}
      ) as stored`,
  )
  assert(stored !== undefined, 'an aggregate returns a row')
  const { nowMs, sampledMs, rows } = stored
  const intervals = new IntervalSet(widthMs)
  for (const row of rows ?? []) intervals.add(row)
  const beforeMs = startOf(nowMs, widthMs) - widthMs * length
  const fromMs = Math.max(sampledMs ?? 0, beforeMs)
  const samples = new Map<string, Sample>()
  for (const found of await takeSample(database, {
    name,
    fromMs,
    toMs: nowMs,
    budget: SAMPLE_BUDGET,
  })) {
    const { isCapped, count: counted } = found.backlog
    const count = isCapped
      ? Math.max(counted, found.storedBacklog + countNewlyReady(found))
      : counted
    const sample = { ...found, backlog: { count, isCapped } }
    samples.set(sample.name, sample)
    // If no worker has run in the whole period, the chart begins with the backlog that was there before.
    if (fromMs === beforeMs)
      intervals.add({
        name: sample.name,
        atMs: beforeMs,
        backlog: Math.max(0, count - countNewlyReady(sample)),
      })
    for (const observation of toObservations(sample, nowMs)) intervals.add(observation)
  }
  return { period, nowMs, intervals, samples }
}

/** Returns the points of a name, oldest first, as the sum of all shards. The last interval has not ended. */
export function toPoints(shards: readonly Statistics[], name: string): ChartPoint[] {
  assert(shards[0] !== undefined, 'a service has a database')
  const { widthMs, length } = PERIODS[shards[0].period]
  const beforeMs = startOf(shards[0].nowMs, widthMs) - widthMs * length
  const backlogs = shards.map(({ intervals }) => intervals.get(name, beforeMs)?.backlog ?? 0)
  const starts = Array.from({ length }, (_, index) => beforeMs + (index + 1) * widthMs)
  const sums = starts.map((startMs) =>
    shards.reduce<Counts<Counter>>(
      (sum, { intervals }) => addTo(sum, intervals.get(name, startMs)?.counts),
      {},
    ),
  )
  return starts.map((startMs, index) => {
    const [waits, durations]: [Counts, Counts] = [{}, {}]
    let backlog = 0
    for (const [shard, { intervals }] of shards.entries()) {
      const interval = intervals.get(name, startMs)
      addTo(waits, interval?.waits)
      addTo(durations, interval?.durations)
      backlogs[shard] = interval?.backlog ?? backlogs[shard] ?? 0
      backlog += interval?.backlogMax ?? backlogs[shard]
    }
    const { sampled = 0, claimed = 0, errors = 0 } = sums[index] ?? {}
    return {
      atMs: startMs,
      arrived: Math.max(sampled, claimed),
      completed: countEndings(sums, index, 'completed'),
      rejected: countEndings(sums, index, 'rejected'),
      failed: countEndings(sums, index, 'failed'),
      errors,
      backlog,
      wait: toPercentiles(waits),
      duration: toPercentiles(durations),
    }
  })
}

function toPercentiles(histogram: Counts): Percentiles {
  return { p50: percentileOf(histogram, 0.5), p95: percentileOf(histogram, 0.95) }
}

/** Returns the backlog of a name, from the statistics and the points of the last hour. */
export function toBacklog(
  shards: readonly Statistics[],
  name: string,
  points: readonly ChartPoint[],
): Backlog {
  const { count, isCapped } = addCounts(
    shards.flatMap(({ samples }) => samples.get(name)?.backlog ?? []),
  )
  const recent = points.slice(-1 - TREND_MINUTES)
  const peak = recent.reduce((high, each) => (each.backlog > high.backlog ? each : high))
  const minutesSince = ({ atMs: sinceMs }: ChartPoint): number =>
    Math.max(1, ((shards[0]?.nowMs ?? 0) - sinceMs) / 60_000)

  // After a burst, the backlog is shrinking although it is larger than it was before the burst. A small dip just after
  // the peak may be noise.
  const hasPeaked = count < (minutesSince(peak) < 2 ? 0.9 : 1) * peak.backlog
  if (count === 0) return { count, isCapped, perMinute: 0 }
  if (hasPeaked) return { count, isCapped, perMinute: (count - peak.backlog) / minutesSince(peak) }
  // Growth is measured from the start of the previous minute, so that an earlier burst does not count as a trend.
  const [before = peak, previous = peak] = recent.slice(-3)
  // Counts that have stopped at their bound do not change, but what enters and leaves is still known.
  const change = isCapped
    ? recent
        .slice(-2)
        .reduce((sum, each) => sum + each.arrived - each.completed - each.rejected - each.failed, 0)
    : Math.max(0, count - before.backlog)
  return { count, isCapped, perMinute: change / minutesSince(previous) }
}
