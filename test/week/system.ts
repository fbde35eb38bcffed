/**
 * The system of the ordinary week. It has default settings throughout.
 *
 * Each kind of background work sends each submitted item to a vendor, and then records it in `delivered`. To add a
 * kind, list it in `KINDS` and start it in `submit`. The script and its checks then cover it.
 *
 * An item has three events with one ordering key. The second calls the vendor, and the others only write a row.
 */
import { event, job, subscribe, type SqlExecutor, withPrepare, workflow } from 'holdfast'
import { command, contract, service, sql, type System, system } from 'holdfast/services'
import { apiKey } from 'holdfast/auth'
import { z } from 'zod'
import { BAD_ITEM } from './vendor.ts'

/** For each kind, a query for the items that have not succeeded: `item`, `error` and `hasGivenUp`. */
export const KINDS = {
  job: `select input #>> '{}' as item, error, status in ('failed', 'parked') as "hasGivenUp"
    from hf.job where status <> 'completed' and run_id is null`,
  workflow: `select input #>> '{}' as item, error, status in ('completed', 'parked') as "hasGivenUp"
    from hf.job where (status <> 'completed' or error is not null) and run_id is not null`,
  event: `select payload ->> 'item' as item, error, status in ('failed', 'parked') as "hasGivenUp"
    from hf.waiting_event`,
} as const

/** The rows that the events of an item write to `delivered`, in their order. */
export const EVENT_STEPS = ['opened', 'event', 'closed'] as const

const Step = z.object({ item: z.string(), step: z.enum(EVENT_STEPS) })

async function record({
  tx,
  event: { item, step },
}: {
  tx: SqlExecutor
  event: z.infer<typeof Step>
}): Promise<void> {
  await tx.query('insert into delivered values ($1, $2)', [step, item])
}

/** The vendor's SDK. It takes neither a signal nor an idempotency key, so each repetition is visible. */
export type Send = (kind: keyof typeof KINDS, item: string) => Promise<void>

export const office = contract(
  'office',
  {
    submit: command({
      input: z.object({ items: z.array(z.string()) }),
      idempotencyKey: ({ items }) => items[0] ?? '',
      idempotencyScope: 'principal',
      http: { route: 'POST /items' },
    }),
    noted: event({ payload: Step, orderingKey: ({ item }) => item }),
    due: event({ payload: Step, orderingKey: ({ item }) => item }),
  },
  { principal: z.object({ id: z.string(), tenant: z.string() }) },
)

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

/** The API key of a request is its tenant. */
export function createWeekSystem(send: Send): System {
  const deliver = job(office, database, {
    name: 'deliver',
    input: z.string(),
    async run({ input, complete }) {
      await send('job', input)
      return complete(async ({ tx }) => {
        await tx.query(`insert into delivered values ('job', $1)`, [input])
      })
    },
  })
  const dispatch = workflow(office, database, {
    name: 'dispatch',
    input: z.string(),
    id: (item) => item,
    async run(w, item) {
      await w.step('send', () => send('workflow', item))
      await w.transaction('record', async ({ tx }) => {
        await tx.query(`insert into delivered values ('workflow', $1)`, [item])
      })
    },
  })
  const declared = service(office, database, {
    authenticate: apiKey({
      header: 'x-api-key',
      toPrincipal: ({ credential }) => ({ id: 'ada', tenant: credential }),
    }),
    authorize: { submit: 'authenticated' },
    jobs: [deliver],
    workflows: [dispatch],
    subscriptions: [
      subscribe(office.noted, record),
      subscribe(
        office.due,
        withPrepare(({ event: { item } }) => send('event', item), record),
      ),
    ],
    handlers: {
      async submit({ jobs, workflows, emit, input: { items } }) {
        for (const item of items.filter((each) => each !== BAD_ITEM)) {
          emit.noted({ item, step: 'opened' })
          emit.due({ item, step: 'event' })
          emit.noted({ item, step: 'closed' })
        }
        for (const item of items) await workflows.start(dispatch, item)
        await jobs.enqueueMany(
          deliver,
          items.map((input) => ({ input })),
        )
      },
    },
  })
  return system('week', { services: [declared] })
}
