/**
 * Counts what a worker does in memory, and adds it to `hf.job_statistic` every ten seconds (ADR 0129).
 *
 * Invariants:
 *   attempts-never-wait-for-recorder: No attempt waits for the recorder or runs a statement for it. It has its own
 *     loop, so that a slow sample cannot delay a heartbeat.
 *   counts-are-never-added-twice: Nothing is added twice. A write that fails is not repeated, so it loses its counts,
 *     as a crash does. A sample restores those of the endings (`endings.ts`).
 *   sample-periods-never-overlap: The periods of the stored samples do not overlap, however many workers there are.
 *   idle-workers-seldom-sample: A worker that counts and finds nothing takes a sample only every few minutes. No chart
 *     is late because of that, since the console takes its own sample of the time since.
 */
import { assert } from '../../base/errors/assert.ts'
import { uuid } from '../../base/world/random.ts'
import { atMs, epochMs } from '../../db/sql-times.ts'
import { IS_UNRECORDED_SQL } from '../../db/emptied-schema.ts'
import { queryWithRelaySettings } from '../../db/planner-settings.ts'
import { sqlTag } from '../../db/statement-tags.ts'
import type { Statement } from '../../db/connection.ts'
import { BackgroundLoop } from '../../runtime/background/background-loop.ts'
import type { BackgroundWorker } from '../../runtime/background/background-worker.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { HEARTBEAT_MS, selectStoredNames } from '../../queue/orphans.ts'
import type { Job } from '../../model/jobs/job.ts'
import type { Rows } from '../../model/executor.ts'
import { binOf, type Counter, increment, IntervalSet, PERIODS } from './intervals.ts'
import { RECORD_DEPLOY, RECORD_PROCESS } from './processes.ts'
import type { AttemptStatistics } from '../../jobs/statistics.ts'
import { takeSample, toObservations } from './sample.ts'

const SAMPLE = { intervalMs: 25_000, idleIntervalMs: 300_000, budget: 100_000 }

/** Nothing more is counted while this many intervals wait in memory. */
const PENDING_MAX = 10_000

/** How long a drain waits for the last write. */
const STOP_MS = 1_000

/**
 * Selects the database's time, and the start of the next sample if this worker is to take it
 * (sample-periods-never-overlap).
 */
const CLAIM_SAMPLE = `
  with created as (
    -- The first sample does not look back. Earlier arrivals have no counted completions, and would suggest an outage.
    insert into hf.job_sample (taken_at)
    select now()
    where not exists (select from hf.job_sample)
      and not (${IS_UNRECORDED_SQL})
    on conflict do nothing
    returning taken_at
  ), advanced as (
    -- A locked row is skipped, because another worker is taking the sample.
    update hf.job_sample
    set taken_at = now()
    from (
      select taken_at
      from hf.job_sample
      where taken_at < now() - interval '${SAMPLE.intervalMs} milliseconds'
      for no key update skip locked
    ) as previous
    returning previous.taken_at
  )
  select ${epochMs('now()')} as "toMs",
    (select ${epochMs('taken_at')} from (table created union all table advanced) as claimed) as "fromMs"`

const sumSql = (column: string): string => `${column} = (
    select stored.${column} || coalesce(
      jsonb_object_agg(key, value::bigint + coalesce((stored.${column} ->> key)::bigint, 0)), '{}')
    from jsonb_each_text(excluded.${column}))`

/** `$1` is a JSON array of `Interval`. */
const ADD_INTERVALS = `
  insert into hf.job_statistic as stored (name, width_ms, at, counts, waits, durations, backlog, backlog_max)
  select name, "widthMs", ${atMs('"atMs"')}, counts, waits, durations, backlog, "backlogMax"
  from json_to_recordset($1::text::json) as given(
    name text, "widthMs" int, "atMs" float8, counts jsonb, waits jsonb, durations jsonb, backlog int, "backlogMax" int)
  where not (${IS_UNRECORDED_SQL})
  -- All workers lock the rows in the same order.
  order by 1, 2, 3
  on conflict (name, width_ms, at) do update
  set ${['counts', 'waits', 'durations'].map(sumSql).join(', ')},
    backlog = coalesce(excluded.backlog, stored.backlog),
    backlog_max = greatest(excluded.backlog_max, stored.backlog_max)`

/** Deletes the intervals that no chart shows any more. `$1` is a JSON array of the values of `PERIODS`. */
const DELETE_EXPIRED = `
  delete from hf.job_statistic
  where ctid = any(array(
    select expired.ctid
    from (${selectStoredNames('job_statistic')}) as queue,
      json_to_recordset($1::text::json) as period("widthMs" int, length int),
      lateral (
        select ctid
        from hf.job_statistic
        where (name, width_ms) = (queue.name, "widthMs")
          and at < now() - (length + 1) * "widthMs" * interval '1 millisecond'
        for update skip locked
      ) as expired))`

/** The statistics of one worker on one database. */
export class StatisticsRecorder implements AttemptStatistics {
  readonly #context: Runtime
  readonly #loop: BackgroundLoop
  readonly #pending = new IntervalSet(PERIODS.hour.widthMs)
  readonly #id: string
  readonly #names: string
  /** The database's clock minus that of this process. */
  #skewMs = 0
  #isRegistered = false
  /** The monotonic time until which a step does nothing, unless there are counts (idle-workers-seldom-sample). */
  #idleUntilMs = -Infinity
  /** The latest step or flush. They run one after the other. */
  #writing: Promise<void> | undefined

  constructor(context: Runtime, jobs: readonly Job[]) {
    this.#context = context
    this.#id = uuid(context.world.random, context.world.clock.wallMs())
    this.#names = JSON.stringify(jobs.map(({ name }) => name))
    this.#loop = new BackgroundLoop(context, {
      name: 'job statistics',
      abandonMs: STOP_MS,
      step: () => this.#inTurn(() => this.#step()).then(() => HEARTBEAT_MS),
    })
  }

  /** Returns a worker that also runs the recorder. That stops last, so it counts the attempts that end in a drain. */
  around(worker: BackgroundWorker): BackgroundWorker {
    return {
      start: () => {
        worker.start()
        this.#loop.start()
      },
      stop: async () => {
        try {
          await worker.stop()
        } finally {
          await this.#stop()
        }
      },
    }
  }

  async #stop(): Promise<void> {
    const leave = { text: 'delete from hf.job_process where id = $1::uuid', params: [this.#id] }
    if (this.#writing !== undefined) this.#loop.spawn(this.#inTurn(() => this.#write([leave])))
    await this.#loop.stop()
  }

  /** Returns the statements that confirm that this process is live. The worker's heartbeat sends them. */
  listRenewals(): readonly Statement[] {
    return this.#isRegistered ? [asPeriodic(this.#recordProcess)] : []
  }

  /** Stores what has been counted. It reports a failure instead of throwing it. */
  flush(): Promise<void> {
    return this.#inTurn(() => this.#write([]))
  }

  countStart(
    { name, waitedMs, enqueuedAtMs }: { name: string; waitedMs: number; enqueuedAtMs: number },
    isFirst: boolean,
  ): void {
    if (this.#isFull) return
    increment(this.#pending.containing(name, this.#nowMs).waits, binOf(waitedMs))
    if (isFirst) increment(this.#pending.containing(name, enqueuedAtMs).counts, 'claimed')
  }

  /** Notes an outcome, and perhaps how long the work has taken. */
  count(name: string, counter: Counter, durationMs?: number): void {
    if (this.#isFull) return
    const { counts, durations } = this.#pending.containing(name, this.#nowMs)
    increment(counts, counter)
    if (durationMs !== undefined) increment(durations, binOf(durationMs))
  }

  get #nowMs(): number {
    return this.#context.world.clock.wallMs() + this.#skewMs
  }

  get #isFull(): boolean {
    return this.#pending.size >= PENDING_MAX
  }

  get #program(): readonly unknown[] {
    return [this.#context.settings?.release ?? null, this.#names]
  }

  get #recordProcess(): Statement {
    const params = [...this.#program, this.#id, this.#context.settings?.name]
    return { text: RECORD_PROCESS, params }
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    this.#writing = Promise.resolve(this.#writing)
      .then(work)
      .catch((error: unknown) => this.#loop.report(error))
    return this.#writing
  }

  async #step(): Promise<void> {
    const { database, shutdown, world } = this.#context
    // The heartbeat stops when a drain begins.
    const isDraining = shutdown?.deadline !== undefined
    if (this.#pending.size === 0 && !isDraining && world.clock.monotonicMs() < this.#idleUntilMs)
      return
    const [claim] = await this.#query([
      { text: CLAIM_SAMPLE, params: [] },
      ...(this.#isRegistered ? [] : [{ text: RECORD_DEPLOY, params: this.#program }]),
      ...(this.#isRegistered && !isDraining ? [] : [this.#recordProcess]),
    ])
    this.#isRegistered = true
    this.#idleUntilMs = world.clock.monotonicMs() + SAMPLE.idleIntervalMs
    assert(claim !== undefined, 'each statement has a result')
    // The statement determines the row type.
    const { fromMs, toMs } = claim.rows[0] as { fromMs: number | null; toMs: number }
    this.#skewMs = toMs - world.clock.wallMs()
    if (fromMs === null) return this.#write([])
    for (const sample of await takeSample(database, { fromMs, toMs, budget: SAMPLE.budget }))
      for (const observation of toObservations(sample, toMs)) this.#pending.add(observation)
    return this.#write([{ text: DELETE_EXPIRED, params: [JSON.stringify(Object.values(PERIODS))] }])
  }

  /** Writes the pending counts, followed by other statements. */
  async #write(others: readonly Statement[]): Promise<void> {
    const minutes = this.#pending.take()
    if (minutes.length > 0)
      this.#idleUntilMs = this.#context.world.clock.monotonicMs() + SAMPLE.intervalMs
    const intervals = Object.values(PERIODS).flatMap(({ widthMs, length }) => {
      const set = new IntervalSet(widthMs)
      for (const each of minutes) if (each.atMs > this.#nowMs - widthMs * length) set.add(each)
      return set.take()
    })
    const own =
      intervals.length === 0 ? [] : [{ text: ADD_INTERVALS, params: [JSON.stringify(intervals)] }]
    if (own.length + others.length > 0) await this.#query([...own, ...others])
  }

  #query(statements: readonly Statement[]): Promise<readonly Rows<unknown>[]> {
    return queryWithRelaySettings(this.#context.database, statements.map(asPeriodic))
  }
}

function asPeriodic({ text, params = [] }: Statement): Statement {
  return { text: `${text} ${sqlTag('job-poll')}`, params, isPlannedOnce: true }
}
