/**
 * Sends the states of a job to one client. Each connection starts with the current state, so it
 * needs no position.
 */
import { type EventStreamRequest, FINAL_EVENT_ID } from '../../services/context/event-stream.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import type { JobWatch } from '../../calls/model/streamed-output.ts'
import { currentPrincipal } from '../../core/telemetry/context.ts'
import { isJobId } from '../../core/jobs/filter.ts'
import { SNAPSHOT_COLUMNS, type SnapshotRow, toSnapshot } from '../../core/jobs/snapshots.ts'
import { encodeEvent, formatReceipts, formatRetry, HEARTBEAT, invalidUse } from './values.ts'
import type { Lookup, Watcher } from './watcher.ts'

/** A job, with null fields if it does not exist. */
export type JobState = SnapshotRow | { readonly fields: null }

/** Finds the jobs whose fields are not those that were seen. */
export const JOB_LOOKUP: Lookup = {
  columns: 'name text, tenant text, seen text',
  select: `
    select json_build_object('fields', fields, 'name', job.name, 'input', input, 'result', result) from (select) as one
      left join (select ${SNAPSHOT_COLUMNS} from hf.job
        where name = wanted.name and tenant = wanted.tenant and id = wanted.id
        and (bucket = wanted.bucket or least(bucket, wanted.bucket) < 0) and (expires_at <= now()) is not true) as job on true
    where fields is distinct from seen`,
}

/** Yields the body of a connection that watches a job. */
export async function* jobEvents(
  context: ServiceContext,
  watcher: Watcher<JobState>,
  { job: reference, id, toEvent }: JobWatch<unknown>,
  { route, ended }: EventStreamRequest,
): AsyncGenerator<Uint8Array> {
  const job = context.service.jobs.find((each) => each === reference)
  if (job === undefined) throw invalidUse(route, "the watched job is not in the service's `jobs`")
  if (context === context.shards?.unsharded)
    throw invalidUse(route, 'watching a job needs its shard key')
  const wanted = { id, name: job.name, tenant: currentPrincipal()?.tenant ?? '', seen: '' }
  let sent: string | undefined
  while (isJobId(id) && !ended.aborted) {
    const state = await watcher.wait(context, wanted, ended, { isLikely: sent === undefined })
    if (state === undefined) {
      yield Buffer.from(HEARTBEAT)
      continue
    }
    if (state.fields === null) break
    const snapshot = await toSnapshot<never, unknown>(job, state)
    const data = await encodeEvent(route, toEvent(snapshot))
    const event = `${sent === undefined ? formatRetry(context) : ''}data: ${data}\n\n`
    yield Buffer.from(
      formatReceipts(JSON.parse(state.fields).receipts) + (data === sent ? HEARTBEAT : event),
    )
    if (['completed', 'failed', 'canceled'].includes(snapshot.status)) break
    wanted.seen = state.fields
    sent = data
  }
  if (!ended.aborted) yield Buffer.from(`event: end\nid: ${FINAL_EVENT_ID}\ndata: {}\n\n`)
}
