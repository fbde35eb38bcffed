/**
 * Puts jobs on the work queue.
 */
import { assert } from '../base/errors/assert.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { epochMs } from '../db/sql-times.ts'
import { OPTIMIZATION_FENCE } from '../db/planner-hints.ts'
import { placementOf, type Runtime } from '../runtime/runtime.ts'
import { batchSlots, defaultSlots } from '../queue/limits.ts'
import { PARKED_BY_CRASHES } from '../queue/crashes.ts'
import type { ExpiredItem, Slot, WorkAttempt, WorkTable } from '../queue/kind.ts'
import { QueueWorker } from '../queue/worker.ts'
import { type Job, jobOperation } from '../model/jobs/job.ts'
import type { Calls } from '../runtime/calls.ts'
import { reportError } from '../telemetry/report-error.ts'
import { Attempt, type AttemptOptions, type ClaimedJob, describeWork } from './attempt.ts'
import { implementBatch } from './batch-function.ts'
import { Batcher } from './batcher.ts'
import { CatchUpAttempt, wakeFollower } from './catch-up.ts'
import { implementSchedule } from './declared-schedules.ts'
import { KEEP_SQL } from './expiry.ts'
import { IS_NEEDED_SQL } from './failures.ts'
import { IDEMPOTENCY_KEY_SQL } from './idempotency-key.ts'
import { keyBlockerSql } from './order.ts'
import type { AttemptStatistics } from './statistics.ts'
import { toQueue } from './queue-definition.ts'
import { markSupersededSql } from './superseded.ts'
import type { JobEngine } from './engine.ts'
import { JOBS_CHANNEL } from './enqueue.ts'
import { describeLateRetries, UNANSWERED_SINCE_SQL } from './unknown-outcome.ts'
import { createLogger } from '../telemetry/logger.ts'
import { decryptClaimed } from './decrypt-claimed.ts'

const SELECT_PARENT = `
  select
  from hf.job
  where (name, tenant, id) = (item.parent->>'name', item.parent->>'tenant', (item.parent->>'id')::uuid)`

/** Describes `hf.job` to the work queue. `functions.sql` has the rest. */
export const JOB_TABLE: WorkTable = {
  table: 'job',
  claimedColumns: {
    input: 'input::text',
    checkpoint: ['checkpoint::text', null],
    context: 'context',
    parent: ['parent', null],
    commits: ['commits', 0],
    finalError: ['final_error', null],
    isUnwanted: ['cancel_reason is not null', false],
    unansweredSinceMs: [UNANSWERED_SINCE_SQL, null],
    uniqueKey: ['unique_key', null],
    idempotencyKey: IDEMPOTENCY_KEY_SQL,
    batchLimit: ['hf.job_batch_limit(failures, crashes, attempt_history)', null],
    runId: ['run_id', null],
    wakes: ['wakes', 0],
    error: ['error', null],
    lastRecord: ['case when run_id is not null then attempt_history -> -1 end', null],
    // The keys of a run depend on the exact value. A job needs no slow decimal arithmetic.
    enqueuedAtMs: `case when run_id is null then floor(date_part('epoch', enqueued_at) * 1000)
      else ${epochMs('enqueued_at')} end`,
    queuedAtMs: [epochMs('queued_at'), null],
  },
  isNeededSql: IS_NEEDED_SQL,
  keepSql: KEEP_SQL,
  onDeletedSql: 'case when run_id is not null then hf.delete_run(id) end',
  onPurgeSql: markSupersededSql,
  wakesSql: 'wakes',
  hasRenewals: true,
  hasQuotaLines: true,
  needsTurnSql: `case when key_position is null then true when ${keyBlockerSql('item')} is not null then false end`,
  // A canceled child ends with its lease, and its trigger then updates its parent.
  wouldWaitSql: `is_canceled
    and exists (${SELECT_PARENT} ${OPTIMIZATION_FENCE})
    and not exists (${SELECT_PARENT} for no key update skip locked)`,
}

/** Creates the attempt for a claimed run of a workflow. */
export type CreateRunAttempt = (options: AttemptOptions, slot: Slot) => WorkAttempt

/** Creates the worker that claims and runs the given jobs. */
export function createJobWorker(
  context: Runtime,
  calls: Calls,
  engine: JobEngine,
  declared: readonly Job[],
  statistics: AttemptStatistics | undefined,
  createRunAttempt: CreateRunAttempt,
): QueueWorker<ClaimedJob> {
  const jobs = new Map(declared.map((job) => [job.name, implementBatch(implementSchedule(job))]))
  // A job that is declared without a database gets a plain SQL executor, whichever client its service uses.
  const db = { ...context.work.db, wrapExecutor: (executor: unknown) => executor }
  const withPlainSql = { ...context, work: { ...context.work, db } }
  const slots = context.settings?.jobConcurrency
  for (const advice of declared.flatMap((job) => describeLateRetries(job) ?? []))
    createLogger(context).warn(advice)
  for (const { name, batch } of declared)
    if (slots !== undefined && slots < (batch?.maxSize ?? 0))
      createLogger(context).warn(
        `The worker's \`concurrency\` counts jobs, so the batches of '${name}' have at most ${slots}. ` +
          'Raise or remove it',
      )
  const batcher = new Batcher()
  const placement = placementOf(context)
  const perInstance = declared.flatMap(({ schedule, concurrency, batch }) =>
    schedule ? [] : (concurrency.perInstance ?? batchSlots(batch) ?? []),
  )
  const worker = new QueueWorker<ClaimedJob>(context, {
    ...JOB_TABLE,
    channel: JOBS_CHANNEL,
    watched: engine.watched,
    slots: slots ?? defaultSlots(perInstance),
    queues: declared.map((job) => toQueue(context, job)),
    createAttempt(claimed, slot) {
      const { name, bucket } = claimed
      engine.watched.onChanged(claimed.id)
      const job = jobs.get(name)
      assert(job !== undefined, 'only declared jobs are claimed')
      const shared = job.service === undefined ? withPlainSql : context
      const own = job.db === undefined ? shared : { ...shared, sqlClient: job.db }
      const keyless = job.schedule === undefined ? own : placement.keylessRuntime(own)
      // The bucket is negative for a job that was enqueued before the service was sharded. No bucket moves
      // until every job has one, so the transactions of such a job need no fence against a move.
      const runtime = bucket >= 0 ? placement.runtimeFor(keyless, { bucket }) : keyless
      const stored = { runtime, calls, job, claimed, claimedMs: slot.claimedMs, statistics }
      const options = { ...stored, ...decryptClaimed(context.keyring, claimed) }
      const { missed } = claimed.context
      if (missed !== undefined) return new CatchUpAttempt(options, missed)
      if (job.batch !== undefined) return batcher.add(options, slot)
      if (job.workflow === undefined) return new Attempt(options, slot)
      statistics?.countStart(claimed, claimed.attempt === 1 && claimed.commits === 0)
      return createRunAttempt(options, slot)
    },
    onEnded(claimed, { status }) {
      const { name, parent, id } = claimed
      if (status === 'ready' || status === 'scheduled') engine.watched.onChanged(id)
      else engine.watched.onEnded(id)
      if (claimed.context.follower !== undefined && status !== 'ready' && status !== 'scheduled')
        void wakeFollower(context, claimed).then(() => engine.announce(name))
      if (status === 'ready') engine.announce(name)
      else if (status !== 'scheduled' && parent !== null) engine.announceToParent(parent.name)
    },
    onLeaseExpired(item, cause) {
      engine.watched.onChanged(item.id)
      statistics?.count(item.name, 'errors')
      if (item.status === 'parked') statistics?.count(item.name, 'failed')
      reportExpiredLease(context, jobs, item, cause)
    },
  })
  engine.wakeOnChanges(worker)
  return worker
}

function reportExpiredLease(
  context: Runtime,
  jobs: ReadonlyMap<string, Job>,
  { name: job, id, status }: ExpiredItem,
  cause: string,
): void {
  const service = context.work.name
  const change = status === 'ready' ? 'crashed' : status
  const detail = status === 'parked' ? PARKED_BY_CRASHES : cause
  const parked = status === 'parked' ? jobs.get(job) : undefined
  if (parked !== undefined) {
    const error = new HoldfastError('HF_LEASE_EXPIRED', { detail })
    // The queue knows the ID of a run's row, but not that of the run.
    const work = parked.workflow === undefined ? { ...describeWork(parked), id } : undefined
    reportError(context, jobOperation(service, parked), error, { work, hasOwnEvent: true })
  }
  context.onTelemetry({
    type: 'job',
    service,
    job,
    id,
    change,
    detail,
    code: 'HF_LEASE_EXPIRED',
    traceId: undefined,
  })
}
