/**
 * Sends the states of a job to one client. Each connection starts with the current state, so it
 * needs no position.
 */
import type { EventStreamRequest } from '../../services/context/event-stream.ts'
import { END_POSITION } from '../../core/model/watch.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import type { JobWatch } from '../../calls/model/streamed-output.ts'
import { currentPrincipal } from '../../core/telemetry/context.ts'
import { isJobId } from '../../core/operate/search/filter.ts'
import { confiningUser } from '../../core/jobs/actor.ts'
import { toSnapshot } from '../../core/operate/search/job-snapshots.ts'
import { encodeEvent, formatReceipts, invalidUse, toWaitOptions } from './values.ts'
import { formatRetry, HEARTBEAT } from '../../core/watch/server-sent-events.ts'
import type { Watcher } from '../../core/watch/watcher.ts'
import { type JobState, readJobChanges } from '../../core/watch/job-changes.ts'
import { UNASSIGNED_BUCKET } from '../../core/db/tables/buckets.ts'

/** Yields the body of a connection that watches a job. */
export async function* jobEvents(
  context: ServiceContext,
  watcher: Watcher<JobState>,
  { job: reference, id, toEvent }: JobWatch<unknown>,
  request: EventStreamRequest,
): AsyncGenerator<string> {
  const { route, ended } = request
  const job = context.service.jobs.find((each) => each === reference)
  if (job === undefined) throw invalidUse(route, "the watched job is not in the service's `jobs`")
  if (context === context.shards?.unsharded)
    throw invalidUse(route, 'watching a job needs its shard key')
  const { bucket = UNASSIGNED_BUCKET } = context
  const row = {
    id,
    bucket,
    name: job.name,
    tenant: currentPrincipal()?.tenant ?? '',
    needsInput: true,
  }
  const user = confiningUser()
  let sent: string | undefined
  for await (const state of isJobId(id)
    ? readJobChanges(watcher, row, toWaitOptions(request))
    : []) {
    const snapshot = await toSnapshot<never, unknown>(job, state, context.keyring)
    if (user !== undefined && (snapshot.enqueuedBy ?? user) !== user) break
    const data = await encodeEvent(route, toEvent(snapshot))
    const event = `${sent === undefined ? formatRetry(context.world.random) : ''}data: ${data}\n\n`
    yield formatReceipts(JSON.parse(state.fields).receipts) + (data === sent ? HEARTBEAT : event)
    sent = data
  }
  if (!ended.aborted) yield `event: end\nid: ${END_POSITION}\ndata: {}\n\n`
}
