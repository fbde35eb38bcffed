/**
 * The system of the ordinary week. It has default settings throughout.
 *
 * Each kind of background work sends each submitted item to a vendor, and then records it in `delivered`. To add a
 * kind, list it in `KINDS` and start it in `submit`. The script and its checks then cover it.
 */
import { apiKey, command, contract, job, service, sql, type System, system } from 'holdfast'
import { z } from 'zod'

/** For each kind, a query for the items that have not succeeded: `item`, `error` and `hasGivenUp`. */
export const KINDS = {
  job: `select input #>> '{}' as item, error, status in ('failed', 'parked') as "hasGivenUp"
    from hf.job where status <> 'completed'`,
} as const

/** The vendor's SDK. It takes neither a signal nor an idempotency key, so each repetition is visible. */
export type Send = (kind: keyof typeof KINDS, item: string) => Promise<void>

export const office = contract(
  'office',
  {
    submit: command({
      input: z.object({ items: z.array(z.string()) }),
      idempotencyKey: ({ items }) => items[0] ?? '',
      http: { route: 'POST /items' },
    }),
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
  const declared = service(office, database, {
    authenticate: apiKey({
      header: 'x-api-key',
      toPrincipal: ({ credential }) => ({ id: 'ada', tenant: credential }),
    }),
    authorize: { submit: 'authenticated' },
    jobs: [deliver],
    handlers: {
      async submit({ jobs, input: { items } }) {
        await jobs.enqueueMany(
          deliver,
          items.map((input) => ({ input })),
        )
      },
    },
  })
  return system('week', { services: [declared] })
}
