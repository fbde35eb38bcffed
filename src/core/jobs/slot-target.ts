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
import type { SlotSource } from './missed-slots.ts'
import type { SlotJob, SlotTarget } from './schedule-store.ts'
import type { StoredSchedule } from './stored-schedules.ts'
import { toTemplate } from './schedules.ts'
import type { Keyring } from '../encryption/keyring.ts'
import { encrypt } from '../encryption/values.ts'

/**
 * Returns the target of the schedules that are stored under the name of `owner`.
 *
 * @throws HF_JOB_INVALID if the input of a declared schedule is invalid.
 */
export async function findTarget(
  { jobs, workflows }: Work,
  owner: Job,
  keyring: Keyring | undefined,
): Promise<SlotTarget> {
  const starts = owner.schedule?.starts
  const given = starts?.job ?? owner
  const listed = jobs.find(({ name }) => name === given.name)
  const job = listed ?? given
  const workflow = workflows.find((each) => each.job.name === job.name) ?? starts?.workflow
  // A run keeps the longest deadline that it has met, so that of its worker replaces 0.
  const timeoutMs = job.run === undefined ? 0 : workflow?.timeoutMs
  const template = starts && (await toTemplate({ job }, starts.input()))
  const schedule = keyring?.isEncrypting === true ? `declared ${owner.name}` : undefined
  return {
    owner,
    job,
    template: template && {
      key: template.key,
      input: encrypt(
        { keyring, name: job.name, tenant: '', id: schedule ?? '' },
        'input',
        template.input,
      ),
      version: job.version,
      schedule,
    },
    checkpoint: workflow && JSON.stringify({ cycle: 0, timeoutMs }),
    // A job that is replaced never reaches its `onFailed`, and only the worker that runs a job knows if it has one.
    canReplace: listed !== undefined && listed.onFailed === undefined,
  }
}

/** Returns the source of a schedule's slots. */
export function toSlotSource(
  { owner, job }: SlotTarget,
  { tenant, id, bucket }: StoredSchedule,
): SlotSource {
  // The separators differ, so that the name of one schedule can be the ID of another.
  const idPrefix = owner.schedule === undefined ? `${id}@` : `${owner.schedule.name}:`
  const run = job.workflow === undefined ? undefined : { name: job.name, idPrefix }
  return { service: owner.service, name: owner.name, tenant, id, bucket, run }
}

/** Returns the fields that a slot gives to the context of its job or run. */
export function toSlotContext(
  { service, name, tenant, id, bucket }: SlotSource,
  slotMs: number,
): Pick<SlotJob, 'slotMs' | 'idempotencyKey'> {
  return { slotMs, idempotencyKey: deriveKey(service, name, tenant, id, bucket, slotMs) }
}

/** Identifies a new job or run for a slot. Its idempotency key, and the ID of a run, depend only on the slot. */
export function identifySlot(
  { random, clock }: Pick<World, 'random' | 'clock'>,
  source: SlotSource,
  slotMs: number,
): Omit<SlotJob, 'location'> {
  const { tenant, run } = source
  const slot = toSlotContext(source, slotMs)
  if (run === undefined) return { ...slot, id: uuid(random, clock.wallMs()) }
  const runId = qualifyId(tenant || undefined, run.idPrefix + formatTimestamp(slotMs))
  return { ...slot, id: deriveKey(run.name, runId), runId }
}

/** Returns a new job or run for a slot of a locked schedule. */
export function toSlotJob(
  world: Pick<World, 'random' | 'clock'>,
  target: SlotTarget,
  stored: StoredSchedule,
  slotMs: number,
): SlotJob {
  return { ...identifySlot(world, toSlotSource(target, stored), slotMs), location: stored.location }
}
