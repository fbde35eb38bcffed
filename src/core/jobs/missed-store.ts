/**
 * Stores missed slots as failed work (`missed-slots.ts`).
 *
 * Invariant:
 *   missed-slots-share-one-job: While the failed job of a schedule waits for an operator, further missed slots are
 *     added to it, up to `RANGES_MAX` separate ranges.
 */
import type { Code } from '../base/errors/code.ts'
import type { World } from '../base/world/world.ts'
import type { Transaction } from '../db/database.ts'
import { OPTIMIZATION_FENCE } from '../db/planner-hints.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import { setStatusSql } from '../queue/transitions.ts'
import { IN_ERROR_INDEX, IS_UNRESOLVED_SQL } from './failures.ts'
import {
  describeMissed,
  firstSlotOf,
  joinRanges,
  type MissedSlots,
  RANGES_MAX,
  withoutFirst,
} from './missed-slots.ts'
import { enqueueSlots, type SlotTarget } from './schedule-store.ts'
import { MISSED_JOB } from './stored-schedules.ts'
import { identifySlot, toSlotContext } from './slot-target.ts'

const CODE: Code = 'HF_SCHEDULE_MISSED'

/**
 * The checkpoint of a job that has missed slots in its context. Version 0.4 cannot parse it and so parks the job,
 * instead of running the first slot and forgetting the others.
 */
export const MISSED_CHECKPOINT_SQL = `'{"holdfast": "missed occurrences"}'::json`

/** The missed slots of a locked schedule. */
export interface ScheduleGap {
  readonly location: string
  readonly missed: MissedSlots
}

/** A job or a run, and the slots for which it stands. */
export interface MissedJob {
  readonly id: string
  readonly missed: MissedSlots
}

/** Ends some jobs or runs with a failure. $1 is their name, and $2 is a JSON array that describes them. */
const FAIL = `
  with given as (
    -- The rows to change.
    select *
    from json_to_recordset($2::text::json) as given(tenant text, id uuid, fields jsonb, message text)
  ),
  patterns as materialized (
    -- Computing a pattern is slow, and after an outage most schedules have the same message.
    select message, hf.error_pattern(message) as pattern
    from given
    group by message
  )
  update hf.job as job
  set ${setStatusSql(`case when run_id is null then 'failed' else 'completed' end`)},
    error = message,
    error_pattern = pattern,
    error_code = '${CODE}',
    setback_at = now(),
    context = context || fields,
    checkpoint = case when run_id is null then ${MISSED_CHECKPOINT_SQL} else json_strip_nulls(json_build_object(
      'cycle', 0,
      'timeoutMs', checkpoint->'timeoutMs',
      'failure', json_build_object('reason', 'failed', 'code', '${CODE}', 'message', message),
      'hasUndone', false
    )) end
  from given
    join patterns using (message),
    lateral (
      select ctid
      from hf.job
      where (name, tenant, id) = ($1, given.tenant, given.id)
      ${OPTIMIZATION_FENCE}
    ) as found
  where job.ctid = found.ctid`

/** Turns jobs or runs that have not started into the failed work that stands for their missed slots. */
export async function failAsMissed(
  tx: Transaction,
  name: string,
  jobs: readonly MissedJob[],
): Promise<void> {
  const rows = jobs.map(({ id, missed: { source, ranges } }) => ({
    tenant: source.tenant,
    id,
    // An earlier slot may have joined. That never happens to a run, whose ID has its slot, because none is replaced.
    fields: {
      ...toSlotContext(source, firstSlotOf({ source, ranges })),
      missed: { source, ranges },
    },
    message: describeMissed({ source, ranges }),
  }))
  await queryByIndex(tx, { text: FAIL, params: [name, JSON.stringify(rows)] })
}

/**
 * Locks the failed jobs that nobody has dealt with, and that still have the input of their schedules.
 *
 * - $1: the `location` of each schedule.
 * - $2: the name of the jobs.
 * - $3: the input of a `template`, or null.
 */
const LOCK_FAILED = `
  select location::text, found.*
  from unnest($1::text[]::tid[]) as location
    join hf.job_schedule as stored on stored.ctid = location,
    lateral (
      select job.id::text, job.context->'missed' as missed
      from ${MISSED_JOB}
        and job.name = $2
        and job.input::text is not distinct from coalesce($3::text, stored.input::text)
        and ${IN_ERROR_INDEX}
        and ${IS_UNRESOLVED_SQL}
        and job.context->'retriedAt' is null
      for no key update skip locked
    ) as found`

/**
 * Stores the missed slots of locked schedules (missed-slots-share-one-job). Returns the ID of each failed job, by the
 * `location` of its schedule.
 */
export async function saveGaps(
  world: Pick<World, 'random' | 'clock'>,
  tx: Transaction,
  target: SlotTarget,
  gaps: readonly ScheduleGap[],
): Promise<ReadonlyMap<string, string>> {
  if (gaps.length === 0) return new Map()
  const { rows } = await queryByIndex<MissedJob & ScheduleGap>(tx, {
    text: LOCK_FAILED,
    params: [gaps.map(({ location }) => location), target.job.name, target.template?.input ?? null],
  })
  const stored = new Map(rows.map((row) => [row.location, row]))
  const failed: (MissedJob & ScheduleGap)[] = []
  let pending: ScheduleGap[] = []
  for (const { location, missed } of gaps) {
    const found = stored.get(location)
    if (found === undefined || found.missed.ranges.length >= RANGES_MAX) {
      pending.push({ location, missed })
      continue
    }
    const ranges = joinRanges(missed.source.name, found.missed.ranges, missed.ranges)
    failed.push({ ...found, missed: { ...found.missed, ranges } })
  }
  while (pending.length > 0) {
    const jobs = pending.map((gap) => ({
      ...gap,
      ...identifySlot(world, gap.missed.source, firstSlotOf(gap.missed)),
    }))
    const inserted = new Set(await enqueueSlots(tx, target, jobs, 'scheduled'))
    failed.push(...jobs.filter(({ id }) => inserted.has(id)))
    // A slot whose run exists has not been missed, so the next one takes its place.
    pending = jobs.flatMap(({ id, location, missed }) => {
      const rest = inserted.has(id) ? undefined : withoutFirst(missed)
      return rest === undefined ? [] : { location, missed: rest }
    })
  }
  await failAsMissed(tx, target.job.name, failed)
  return new Map(failed.map(({ location, id }) => [location, id]))
}
