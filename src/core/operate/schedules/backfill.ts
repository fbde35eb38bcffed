/**
 * Selects the slots of a backfill that have not run.
 *
 * Invariants:
 *   backfill-repeats-nothing: Unless the operator allows `duplicate`, a backfill skips each slot that has run or still
 *     has a job. It refuses slots whose jobs may have expired, because nothing says whether those have run.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import { formatTimestamp } from '../../base/world/timestamp.ts'
import type { Transaction } from '../../db/database.ts'
import { CAN_DISMISS_SQL } from '../../jobs/failures.ts'
import type { MissedSlots } from '../../jobs/missed-slots.ts'
import type { SlotJob, SlotTarget } from '../../jobs/schedule-store.ts'
import type { StoredSchedule } from '../../jobs/stored-schedules.ts'

/**
 * Selects the jobs that have run, that will run, or that wait for an operator. A job that stands for missed slots is
 * selected whatever its key is.
 *
 * - $1, $2: the names that the jobs can have, and their tenant.
 * - $3: the idempotency keys of the slots.
 * - $4, $5: the name and the ID of the schedule.
 */
const SELECT_JOBS = `
  select context->>'idempotencyKey' as "idempotencyKey", context->'missed' as missed
  from hf.job
  where name = any($1::text[])
    and tenant = $2
    and (context->>'idempotencyKey' = any($3::text[])
      or (context#>>'{missed,source,name}', context#>>'{missed,source,id}') = ($4::text, $5::text))
    and (expires_at is null or ${CAN_DISMISS_SQL} or started_at is not null and context->'missed' is null)`

interface FoundJob {
  readonly idempotencyKey: string | null
  readonly missed: MissedSlots | null
}

/**
 * Returns those of the jobs for a locked schedule whose slots have certainly not run (backfill-repeats-nothing).
 *
 * @throws HF_USAGE (effect none) if that is not known for a slot.
 */
export async function withoutRepeatedSlots(
  tx: Transaction,
  { owner, job }: SlotTarget,
  { name, tenant, id, nowMs }: StoredSchedule,
  jobs: readonly SlotJob[],
): Promise<readonly SlotJob[]> {
  const keys = jobs.map(({ idempotencyKey }) => idempotencyKey)
  const params = [[owner.name, job.name], tenant, keys, name, id]
  const { rows } = await tx.query<FoundJob>(SELECT_JOBS, params)
  const usedKeys = new Set(rows.map(({ idempotencyKey }) => idempotencyKey))
  const ranges = rows.flatMap(({ missed }) => missed?.ranges ?? [])
  const unrecorded = jobs.filter(
    ({ idempotencyKey, slotMs }) =>
      !usedKeys.has(idempotencyKey) &&
      !ranges.some(({ fromMs, untilMs }) => fromMs <= slotMs && slotMs <= untilMs),
  )
  // A job is retained from its end, which is after its slot.
  const unknown = unrecorded.findLast(({ slotMs }) => slotMs <= nowMs - job.retentionMs)
  if (unknown === undefined) return unrecorded
  throw new HoldfastError('HF_USAGE', {
    detail:
      `the occurrences up to ${formatTimestamp(unknown.slotMs)} may have run, ` +
      'because records of that time are no longer kept',
    fix: 'Begin the period after that time. To run every occurrence of the period anyway, pass `--allow duplicate`.',
  })
}
