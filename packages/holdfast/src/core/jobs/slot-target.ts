/**
 * Finds what the slots of a schedule start: the schedule's handler, a job, or a run of a workflow (ADR 0125).
 */
import { formatTimestamp } from '../base/world/timestamp.ts'
import { uuid } from '../base/world/random.ts'
import type { World } from '../base/world/world.ts'
import { qualifyId } from '../runtime/tenant-id.ts'
import type { Job } from '../model/jobs/job.ts'
import type { Work } from '../runtime/work.ts'
import { deriveKey } from './idempotency-key.ts'
import type { SlotJob, SlotTarget, StoredSchedule } from './schedule-store.ts'
import { toTemplate } from './schedules.ts'

/**
 * Returns the target of the schedules that are stored under the name of `owner`.
 *
 * @throws HF_JOB_INVALID if the input of a declared schedule is invalid.
 */
export async function findTarget({ jobs, workflows }: Work, owner: Job): Promise<SlotTarget> {
  const starts = owner.schedule?.starts
  const given = starts?.job ?? owner
  const listed = jobs.find(({ name }) => name === given.name)
  const job = listed ?? given
  const workflow = workflows.find((each) => each.job.name === job.name) ?? starts?.workflow
  // A run keeps the longest deadline that it has met, so that of its worker replaces 0.
  const timeoutMs = job.run === undefined ? 0 : workflow?.timeoutMs
  return {
    owner,
    job,
    template: starts && { ...(await toTemplate({ job }, starts.input())), version: job.version },
    checkpoint: workflow && JSON.stringify({ cycle: 0, timeoutMs }),
    // A job that is replaced never reaches its `onFailed`, and only the worker that runs a job knows if it has one.
    canReplace: listed !== undefined && listed.onFailed === undefined,
  }
}

/** Returns a new job or run for a slot. Its idempotency key, and the ID of a run, depend only on the slot. */
export function toSlotJob(
  { random, clock }: Pick<World, 'random' | 'clock'>,
  { owner, job }: SlotTarget,
  { location, tenant, id, bucket }: StoredSchedule,
  slotMs: number,
): SlotJob {
  const idempotencyKey = deriveKey(owner.service, owner.name, tenant, id, bucket, slotMs)
  const slot = { location, slotMs, idempotencyKey }
  if (job.workflow === undefined) return { ...slot, id: uuid(random, clock.wallMs()) }
  // The separators differ, so that the name of one schedule can be the ID of another.
  const prefix = owner.schedule === undefined ? `${id}@` : `${owner.schedule.name}:`
  const runId = qualifyId(tenant || undefined, prefix + formatTimestamp(slotMs))
  return { ...slot, id: deriveKey(job.name, runId), runId }
}
