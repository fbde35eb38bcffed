/** A service whose command starts a workflow and responds with its output. */
import { workflow, type WorkflowSteps } from 'holdfast'
import { command, contract, query, service, sql, system } from 'holdfast/services'
import { apiKey } from 'holdfast/auth'
import { serverSentEvents, watchWorkflow } from 'holdfast/http'
import { sharded } from 'holdfast/sharding'
import type { ServerSentEvent } from 'holdfast-dev/sim'
import { z } from 'zod'

const Draft = z.object({ id: z.string() })

export const writer = contract(
  'writer',
  {
    write: command({
      input: Draft.extend({ mistake: z.enum(['refuse', 'map']).optional() }),
      output: serverSentEvents(z.string()),
      refuses: { unwanted: z.object({}) },
      idempotencyKey: 'from-caller',
      http: { route: 'POST /drafts/:id' },
    }),
    read: query({
      input: Draft,
      output: serverSentEvents(z.string()),
      http: { route: 'GET /drafts/:id' },
    }),
    measure: query({
      input: Draft,
      output: serverSentEvents(z.int()),
      http: { route: 'GET /drafts/:id/lengths' },
    }),
  },
  { principal: z.object({ id: z.string(), tenant: z.string() }) },
)

/** The function of the workflow. */
export type Script = (
  w: WorkflowSteps<typeof writer, unknown, { id: string }, unknown, string>,
  input: { id: string },
) => Promise<unknown>

const idOf = ({ input }: { input: { id: string } }) => input.id

export function createWriter(run: Script, { isSharded = false } = {}) {
  const plain = sql({ migrations: new URL('./migrations/', import.meta.url) })
  const database: typeof plain = isSharded
    ? sharded(plain, { tables: { photo: 'album' }, shards: ['a', 'b'], buckets: 16 })
    : plain
  const draft = workflow(writer, database, {
    name: 'draft',
    input: Draft,
    id: ({ id }) => id,
    output: z.string().min(1),
    ...(isSharded && { shardBy: idOf }),
    run,
  })
  const declared = service(writer, database, {
    authenticate: apiKey({
      header: 'x-tenant',
      toPrincipal: ({ credential }) => ({ id: 'ada', tenant: credential }),
    }),
    authorize: { write: 'authenticated', read: 'authenticated', measure: 'authenticated' },
    workflows: [draft],
    ...(isSharded && { shardBy: { write: idOf, read: idOf, measure: idOf } }),
    handlers: {
      async write({ tx, workflows, input: { id, mistake }, refuse }) {
        // The simulator moves only the buckets in which the application runs a statement.
        await tx.query('select 1')
        await workflows.start(draft, { id })
        if (mistake === 'refuse') return refuse.unwanted({})
        // The types forbid a function in a command.
        return Object.assign(
          watchWorkflow(draft, id),
          mistake === 'map' && Object({ toEvent: String }),
        )
      },
      read: ({ input }) => watchWorkflow(draft, input.id),
      measure: ({ input }) => watchWorkflow(draft, input.id, (chunk) => chunk.length),
    },
  })
  return system('office', { services: [declared] })
}

/** Returns a chunk, `reload`, or the status of an `end`. */
export function textOf({ type, data }: ServerSentEvent): string {
  return type === 'message' ? String(data) : (Object(data).status ?? type)
}

/** Sends the command from a workload, where the simulator provides `fetch` and the timer. */
export function postInSimulation(
  id: string,
  headers: Record<string, string>,
): Promise<Response | undefined> {
  const init = { method: 'POST', headers, signal: AbortSignal.timeout(4_000) }
  return fetch(`http://writer/drafts/${id}`, init).catch(() => undefined)
}
