/**
 * Reads the jobs of pg-boss and Graphile Worker, so that a run waits for them as it does for Holdfast's own.
 */
import { CronSlots } from 'holdfast/internal'
import { JOB_QUEUES_SQL } from '../../checks/data/snapshot.ts'
import type { DatabaseServer } from '../../database/server.ts'
import { EPOCH_MS } from '../../kernel/process.ts'

/** For each library, the unfinished jobs. A job that a worker has claimed is due when that claim expires. */
const UNFINISHED_SQL = {
  // Version 10 stores an interval, and later versions store seconds.
  'pg-boss': (schema: string) => `
    select name, retry_count as retries, output ->> 'message' as error,
      case when state = 'active' then started_on end as claimed_at,
      case when state = 'active'
        then started_on + coalesce(to_jsonb(job) ->> 'expire_in', to_jsonb(job) ->> 'expire_seconds')::interval
        else start_after
      end as due_at
    from ${schema}.job
    where state in ('created', 'retry', 'active')`,
  'graphile-worker': (schema: string) => `
    select identifier as name, attempts as retries, last_error as error,
      locked_at as claimed_at, coalesce(locked_at + interval '4 hours', run_at) as due_at
    from ${schema}._private_jobs
    join ${schema}._private_tasks task on task.id = task_id
    where attempts < max_attempts`,
}

const ADDS_JOB = /^\s*(?:with\s+\w+\s+as\s*\(\s*)?insert\s+into\s+\S+\.j\w+\s|\.add_jobs?\(/i

const SECOND_US = 1_000_000

/** A job that has been due for longer is in a queue without a worker, such as one for dead letters. */
const OVERDUE_US_MAX = 35 * SECOND_US

/** A job that has been claimed for longer is waiting for something, or has lost its worker. */
const RUNNING_US_MAX = 5 * SECOND_US

/** The libraries look for expired claims at intervals of between one and ten minutes. */
const EXPIRY_US = { retry: 130 * SECOND_US, max: 900 * SECOND_US }

/** pg-boss checks its schedules every 30 seconds, and drops a slot that is more than a minute old. */
const SLOT_CHECKED_US = 35 * SECOND_US

/** The slots of each schedule that one wait stops for. It misses the others, as in an outage. */
const SLOTS_MAX = 3

/** A job that has been retried this often is not going to succeed. */
const RETRIES_MAX = 20

interface Job {
  readonly claimedAtUs: number | undefined
  readonly dueAtUs: number
  /** Set if it keeps failing. */
  readonly failure: string | undefined
}

interface Queue {
  readonly server: DatabaseServer
  readonly schema: string
  readonly library: keyof typeof UNFINISHED_SQL
}

/** The job queues in the databases of one run. */
export class JobQueues {
  readonly #queues: readonly Queue[]

  constructor(servers: Iterable<DatabaseServer>) {
    this.#queues = [...servers]
      .filter((server) => server.tryMakeIdle())
      // The statement determines the row type.
      .flatMap((server) => server.peek(JOB_QUEUES_SQL).map((row) => ({ ...row, server }) as Queue))
  }

  get isEmpty(): boolean {
    return this.#queues.length === 0
  }

  /** Says whether a statement adds a job, or is the queue's own work, such as a poll. */
  classify(text: string): 'adds-job' | 'bookkeeping' | undefined {
    const isQueued = this.#queues.some(
      ({ schema }) => text.includes(`${schema}.`) || text.includes(`"${schema}".`),
    )
    if (!isQueued) return undefined
    return ADDS_JOB.test(text) ? 'adds-job' : 'bookkeeping'
  }

  /** True if a job is running, or is going to start before `untilUs`. */
  isBusy(nowUs: number, untilUs: number): boolean {
    return this.#listJobs().some(({ claimedAtUs, dueAtUs }) =>
      claimedAtUs === undefined
        ? dueAtUs > nowUs - OVERDUE_US_MAX && dueAtUs < untilUs
        : claimedAtUs > nowUs - RUNNING_US_MAX,
    )
  }

  /** Describes the jobs that keep failing. */
  listFailing(): readonly string[] {
    return this.#listJobs().flatMap(({ failure }) => failure ?? [])
  }

  /** Returns the next time at which a job starts or is retried, or `Infinity`. */
  findNextUs(nowUs: number): number {
    const times = this.#listJobs().map(({ claimedAtUs, dueAtUs }) => {
      if (dueAtUs > nowUs) return dueAtUs
      const isExpiring = claimedAtUs !== undefined && dueAtUs > nowUs - EXPIRY_US.max
      return isExpiring ? nowUs + EXPIRY_US.retry : Infinity
    })
    return Math.min(...times)
  }

  /**
   * Returns the times by which pg-boss has seen the next slots of its schedules. Graphile Worker catches up
   * by itself.
   */
  listSlotsUs(nowUs: number): readonly number[] {
    const schedules = this.#queues
      .filter(({ server, library }) => library === 'pg-boss' && server.tryMakeIdle())
      .flatMap(({ server, schema }) =>
        server.peekCommitted(`
          select distinct cron, coalesce(timezone, 'UTC') as zone
          from ${schema}.schedule
          -- This leaves out recurrence rules.
          where cron !~ '='`),
      )
    return schedules.flatMap(({ cron, zone }) => {
      const slots = new CronSlots('a schedule of pg-boss', String(cron), String(zone))
      let slotMs = EPOCH_MS + nowUs / 1_000
      return Array.from({ length: SLOTS_MAX }, () => {
        slotMs = slots.nextAfter(slotMs)
        return (slotMs - EPOCH_MS) * 1_000 + SLOT_CHECKED_US
      })
    })
  }

  #listJobs(): readonly Job[] {
    return this.#queues
      .filter(({ server }) => server.tryMakeIdle())
      .flatMap(({ server, schema, library }) => {
        const rows = server.peekCommitted(`
          select name, retries, error, (extract(epoch from claimed_at) * 1000)::float8 as claimed_ms,
            (extract(epoch from due_at) * 1000)::float8 as due_ms
          from (${UNFINISHED_SQL[library](schema)}) jobs`)
        return rows.map(({ claimed_ms: claimedMs, due_ms: dueMs, name, retries, error }) => ({
          claimedAtUs: claimedMs === null ? undefined : server.toSimulatedUs(Number(claimedMs)),
          dueAtUs: server.toSimulatedUs(Number(dueMs)),
          failure:
            Number(retries) < RETRIES_MAX
              ? undefined
              : `job ${String(name)} keeps failing: ${String(error)}`,
        }))
      })
  }
}
