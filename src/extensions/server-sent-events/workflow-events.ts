/**
 * Sends the output of a workflow's run to one client.
 *
 * Invariants:
 *   repeats-stream-the-original-run: The repeat of a command does not run its handler, so it streams only the run that
 *     the handler saw.
 */
import { frameworkExecutor } from '../../core/db/framework-schema.ts'
import type { Transaction } from '../../core/db/database.ts'
import type { EventRoute, EventStreamRequest } from '../../services/context/event-stream.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import type { MappedWorkflowWatch, WorkflowWatch } from '../../calls/model/streamed-output.ts'
import { currentPrincipal } from '../../core/telemetry/context.ts'
import type { Executor } from '../../core/db/connection.ts'
import { confiningUser, isOfOtherUser } from '../../core/jobs/actor.ts'
import { STARTER_SQL } from '../../core/jobs/columns.ts'
import { keyOf, type RunKey } from '../../core/workflows/run-access.ts'
import { encodeEvent, formatReceipts, invalidUse, toWaitOptions } from './values.ts'
import { isNotFound } from '../../core/model/watch.ts'
import { readOnceStarted } from '../../core/watch/late-start.ts'
import { formatRetry } from '../../core/watch/server-sent-events.ts'
import type { Watcher } from '../../core/watch/watcher.ts'
import {
  readRunChanges,
  type RunPage,
  STARTED_SQL,
  toPosition,
  UNKNOWN_POSITION,
} from '../../core/watch/run-changes.ts'
import { UNASSIGNED_BUCKET } from '../../core/db/tables/buckets.ts'

/** What a handler has returned. `started` identifies the run of a command (repeats-stream-the-original-run). */
type Watch = (WorkflowWatch<unknown> | MappedWorkflowWatch<unknown>) & { readonly started?: string }

/** Yields the body of a connection that watches a run. */
export async function* workflowEvents(
  context: ServiceContext,
  watcher: Watcher<RunPage>,
  watch: Watch,
  request: EventStreamRequest,
): AsyncGenerator<string> {
  const { route, lastEventId } = request
  const { output, key } = resolve(context, route, watch)
  const [name, tenant, id] = key
  const { toEvent = (chunk: unknown) => chunk } = watch
  const identify = async (): Promise<string> =>
    watch.started ?? (confiningUser() === undefined ? '' : identifyRun(context.database, key))
  let started = await identify()
  const { bucket = UNASSIGNED_BUCKET, world } = context
  const run = { name, tenant, id, bucket, output, after: toPosition(lastEventId) }
  // The ID is repeated because some clients forget it after a block that has none.
  yield `${formatRetry(world.random)}id: ${run.after}\n\n`
  const changes = readOnceStarted({
    after: run.after,
    timers: world.timers,
    ended: request.ended,
    async *read() {
      if (started === UNKNOWN_POSITION) started = await identify()
      yield* readRunChanges(
        watcher,
        { ...run, started, keyring: context.keyring },
        toWaitOptions(request),
      )
    },
    // The run of a command cannot start later (repeats-stream-the-original-run).
    isMissing: ({ events }) => watch.started === undefined && events.some(isNotFound),
  })
  for await (const { events, receipts } of changes) {
    let text = ''
    for (const event of events) {
      const idLine = `id: ${event.position}\n`
      if (event.type === 'reset') text += `event: reload\n${idLine}data: {}\n\n`
      // The function was declared for this workflow's output.
      if (event.type === 'output')
        text += `${idLine}data: ${await encodeEvent(route, toEvent(event.value as never))}\n\n`
      if (event.type === 'end')
        text += `${formatReceipts(receipts)}event: end\n${idLine}data: {"status":"${event.status}"}\n\n`
    }
    if (text !== '') yield text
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
  const { key } = resolve(context, route, { workflow, id })
  const started = await identifyRun(frameworkExecutor(tx), key)
  return JSON.stringify({ workflow: { name: workflow.name }, id, started } satisfies Watch)
}

/** Returns the `started` of a run. It matches no run if there is none that the current request may read. */
async function identifyRun(executor: Executor, key: RunKey): Promise<string> {
  const { rows } = await executor.query<{ started: string; startedBy: string | null }>(
    `select ${STARTED_SQL} as started, ${STARTER_SQL} as "startedBy"
     from hf.job as job
     where (name, tenant, id) = ($1, $2, $3::text::uuid)
       and status <> 'unmatched'`,
    key,
  )
  const [run] = rows
  return run === undefined || isOfOtherUser(run.startedBy) ? UNKNOWN_POSITION : run.started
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
