/**
 * Sends the output of a workflow's run to one client.
 *
 * Invariants:
 *   streamed-output-is-a-prefix: The events since the last `reload` are a prefix of the stored output. A position
 *     proves that: it names a chunk by its number and its time, which differ after a restore and in another run, and it
 *     has the cycle and the epoch, which change whenever chunks are deleted.
 *   end-follows-the-last-chunk: `end` is sent only if one snapshot shows that the run has ended and that no chunk
 *     follows the position.
 *   repeats-stream-the-original-run: The repeat of a command does not run its handler, so it streams only the run that
 *     the handler saw.
 */
import { frameworkExecutor } from '../../core/db/framework-schema.ts'
import { OPTIMIZATION_FENCE } from '../../core/db/planner-hints.ts'
import type { Transaction } from '../../core/db/database.ts'
import {
  type EventRoute,
  type EventStreamRequest,
  FINAL_EVENT_ID,
} from '../../services/context/event-stream.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import type { MappedWorkflowWatch, WorkflowWatch } from '../../calls/model/streamed-output.ts'
import type { WorkflowStatus } from '../../core/model/workflows/workflow-client.ts'
import { currentPrincipal } from '../../core/telemetry/context.ts'
import { RECEIPTS_SQL } from '../../core/jobs/receipts.ts'
import { IS_EXPIRED, keyOf } from '../../core/workflows/client.ts'
import { PHASE_SQL } from '../../core/workflows/status.ts'
import { workflowValues } from '../../core/workflows/values.ts'
import { encodeEvent, formatReceipts, formatRetry, HEARTBEAT, invalidUse } from './values.ts'
import type { Lookup, Watcher } from './watcher.ts'

/** The position of a client that has no chunks. */
const START = '0'

/** A position that no run has. */
const UNKNOWN = '-1'

const PAGE = { chunks: 256, bytes: 16_384 }

const UNVERSIONED = { version: 1, upcast: {} }

/** What a handler has returned. `started` identifies the run of a command (repeats-stream-the-original-run). */
type Watch = (WorkflowWatch<unknown> | MappedWorkflowWatch<unknown>) & { readonly started?: string }

/** The chunks that follow a client's position, if the run has that position. */
export interface OutputPage {
  readonly status: WorkflowStatus | 'not-found'
  readonly isKnown: boolean
  readonly receipts: string | null
  readonly chunks: readonly { readonly id: string; readonly data: string }[]
}

const microseconds = (time: string): string => `(extract(epoch from ${time}) * 1000000)::bigint`

const STARTED = `${microseconds('enqueued_at')}::text`
const POSITION = `number || '.' || ${microseconds('written_at')} || '.' || found.epoch`
const SEEN_NUMBER = `split_part(seen, '.', 1)::int`

/** Finds the runs that have ended, have more chunks, or do not have the position that was seen. */
export const WORKFLOW_LOOKUP: Lookup = {
  columns: 'name text, tenant text, started text, seen text',
  select: `
    select json_build_object('status', coalesce(status, 'not-found'), 'isKnown', is_known, 'chunks', chunks, 'receipts', receipts) from (select) as one
      left join (
        select id, ${PHASE_SQL} as status, ${RECEIPTS_SQL} as receipts, (checkpoint->>'cycle') || '.' || coalesce(checkpoint->>'outputEpoch', '0') as epoch
        from hf.job as job where name = wanted.name and tenant = wanted.tenant and id = wanted.id and status <> 'unmatched'
          and (bucket = wanted.bucket or least(bucket, wanted.bucket) < 0) and not ${IS_EXPIRED}
          and wanted.started in ('', ${STARTED}) ${OPTIMIZATION_FENCE}) as found on true,
      lateral (select seen = '${START}' or exists (
        select from hf.workflow_output where run = found.id and number = ${SEEN_NUMBER} and ${POSITION} = seen
      ) as is_known ${OPTIMIZATION_FENCE}) as checked,
      lateral (select array(
        select json_build_object('id', ${POSITION}, 'data', data) from (
          select *, sum(octet_length(data)) over (order by number) - octet_length(data) as earlier_bytes from hf.workflow_output
          where is_known and run = found.id and number > ${SEEN_NUMBER} order by number limit ${PAGE.chunks}) as page
        where earlier_bytes < ${PAGE.bytes} order by number) as chunks ${OPTIMIZATION_FENCE}) as listed
    where not is_known or cardinality(chunks) > 0 or status is null or status not in ('running', 'compensating')`,
}

/** Yields the body of a connection that watches a run. */
export async function* workflowEvents(
  context: ServiceContext,
  watcher: Watcher<OutputPage>,
  watch: Watch,
  { route, lastEventId, ended }: EventStreamRequest,
): AsyncGenerator<Uint8Array> {
  const { output, key } = resolve(context, route, watch)
  const [name, tenant, id] = key
  const { started = '', toEvent = (chunk: unknown) => chunk } = watch
  let seen = lastEventId || START
  if (!/^(?:0|\d{1,9}(?:\.\d{1,18}){3})$/.test(seen)) seen = UNKNOWN
  // The ID is repeated because some clients forget it after a block that has none.
  yield Buffer.from(`${formatRetry(context)}id: ${seen}\n\n`)
  for (let isLikely = true; !ended.aborted;) {
    const wanted = { id, name, tenant, started, seen }
    const page: OutputPage | undefined = await watcher.wait(context, wanted, ended, { isLikely })
    isLikely = page !== undefined
    if (page === undefined) yield Buffer.from(HEARTBEAT)
    else if (!page.isKnown) {
      seen = START
      yield Buffer.from(`event: reload\nid: ${START}\ndata: {}\n\n`)
    } else if (page.chunks.length === 0) {
      const end = `event: end\nid: ${FINAL_EVENT_ID}\ndata: {"status":"${page.status}"}\n\n`
      yield Buffer.from(formatReceipts(page.receipts) + end)
      return
    } else {
      let text = ''
      for (const each of page.chunks) {
        const chunk = await workflowValues.parseStored(output, UNVERSIONED, each.data, 1, 'a chunk')
        // The function was declared for this workflow's output.
        text += `id: ${each.id}\ndata: ${await encodeEvent(route, toEvent(chunk as never))}\n\n`
        seen = each.id
      }
      yield Buffer.from(text)
    }
  }
}

/** Returns a command's watch as JSON. @throws HF_HANDLER_FAILED (effect none) if a repeat could not stream it. */
export async function storeWatch(
  context: ServiceContext,
  tx: Transaction,
  route: EventRoute,
  result: unknown,
): Promise<string> {
  const watch: Partial<Watch> = Object(result)
  const { workflow, id = '' } = watch
  if (workflow === undefined || watch.toEvent !== undefined)
    throw invalidUse(
      route,
      'a command must return `watchWorkflow(workflow, id)`, without a function',
    )
  const { rows } = await frameworkExecutor(tx).query<{ started: string | null }>(
    `select ${STARTED} as started from hf.job where (name, tenant, id) = ($1, $2, $3::text::uuid) and status <> 'unmatched'`,
    resolve(context, route, { workflow, id }).key,
  )
  const started = rows[0]?.started ?? UNKNOWN
  return JSON.stringify({ workflow: { name: workflow.name }, id, started } satisfies Watch)
}

function resolve(context: ServiceContext, route: EventRoute, watch: Watch) {
  const workflow = context.service.workflows.find(({ name }) => name === watch.workflow.name)
  if (workflow?.output === undefined)
    throw invalidUse(
      route,
      "the watched workflow must have an `output`, and be in the service's `workflows`",
    )
  if (context === context.shards?.unsharded)
    throw invalidUse(route, 'watching a workflow needs its shard key')
  return {
    output: workflow.output,
    key: keyOf({ workflow, principal: currentPrincipal() }, watch.id),
  }
}
