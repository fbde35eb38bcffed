/** A distributed service with a tenant, an event and a job, for the tests that have no Citus. */
import { event, type HandlerExecutor, job, subscribe } from 'holdfast'
import {
  command,
  contract,
  type DatabaseDeclaration,
  query,
  service,
  type Service,
  sql,
} from 'holdfast/services'
import { distributed } from 'holdfast/citus'
import { z } from 'zod'
import { byTenantKey, Member } from '../../support/citus-services.ts'

const Payment = z.object({ id: z.string() })

/** The service's contract. `count` returns the tenant's payments that have had both effects. */
export const bank = contract(
  'bank',
  {
    pay: command({
      input: Payment,
      idempotencyScope: 'principal',
      idempotencyKey: ({ id }) => id,
      http: { route: 'POST /pay' },
    }),
    count: query({ input: z.object({}), output: z.int(), http: { route: 'POST /count' } }),
    paid: event({ payload: Payment }),
  },
  { principal: Member },
)

/** The service's database. */
export const database = distributed(sql({ migrations: new URL('./migrations/', import.meta.url) }))

const ADD_EFFECT = 'update payment set effects = effects + 1 where id = $1'

const ship = job(bank, database, {
  name: 'ship',
  input: Payment,
  run: ({ input, complete }) => complete(({ tx }) => tx.defer(ADD_EFFECT, [input.id])),
})

/** Declares the service. */
export function createBank(db: DatabaseDeclaration<HandlerExecutor> = database): Service {
  return service(bank, db, {
    authenticate: byTenantKey,
    authorize: { pay: 'authenticated', count: 'authenticated' },
    tenancy: { role: 'citus_tenant' },
    jobs: [ship],
    handlers: {
      async pay({ tx, input, emit, jobs }) {
        await tx.query('insert into payment (id) values ($1)', [input.id])
        emit.paid(input)
        await jobs.enqueue(ship, input)
      },
      count: async ({ tx }) => (await tx.query('select from payment where effects = 2')).rowCount,
    },
    subscriptions: [subscribe(bank.paid, ({ tx, event: { id } }) => tx.defer(ADD_EFFECT, [id]))],
  })
}
