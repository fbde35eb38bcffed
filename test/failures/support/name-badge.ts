/**
 * A last-write-wins system in which two services can change a customer's name.
 *
 * A customer enters a name through `web`. The `clerk` service reads it and corrects it. `badge`
 * subscribes to both changes and stores the later one, judged either by the writers' wall clocks or
 * by the events' HLC timestamps.
 */
import { event, subscribe } from 'holdfast'
import { command, contract, query, service, sql, system, type System } from 'holdfast/services'
import type { WorkloadContext } from 'holdfast-dev/sim'
import { z } from 'zod'

const Name = z.object({ customer: z.string(), name: z.string() })
const Written = z.object({ customer: z.string(), name: z.string(), atMs: z.number() })
const key = ({ customer }: { readonly customer: string }): string => customer

/** The service in which customers enter their names. */
export const web = contract('web', {
  write: command({ input: Name, idempotencyKey: key }),
  written: event({ payload: Written, orderingKey: key }),
})

/** The service in which clerks correct names. */
export const clerk = contract('clerk', {
  correct: command({ input: Name, idempotencyKey: key }),
  read: query({
    input: z.object({ customer: z.string() }),
    output: z.object({ name: z.string() }),
  }),
  corrected: event({ payload: Written, orderingKey: key }),
})

const badge = contract('badge', {})

const tables = (name: string) =>
  sql({ migrations: new URL(`./name-badge/${name}/`, import.meta.url) })

const webService = service(web, tables('web'), {
  handlers: { write: ({ input, emit }) => emit.written({ ...input, atMs: Date.now() }) },
})

const clerkService = service(clerk, tables('clerk'), {
  handlers: {
    correct: ({ input, emit }) => emit.corrected({ ...input, atMs: Date.now() }),
    read: async ({ tx, input }) => {
      const found = await tx.query<{ name: string }>(
        'select name from customer_name where customer = $1',
        [input.customer],
      )
      return { name: found.rows[0]?.name ?? '' }
    },
  },
  subscriptions: [
    subscribe(web.written, async ({ tx, event: { customer, name } }) => {
      await tx.query('insert into customer_name values ($1, $2)', [customer, name])
    }),
  ],
})

/** The clock that decides which of two changes is later. */
export type Ordering = 'wall-clock' | 'hlc'

const UPSERT_IF_LATER = `insert into badge values ($1, $2, $3)
  on conflict (customer) do update set name = excluded.name, at = excluded.at
  where badge.at < excluded.at`

/** Builds the system with the given ordering. */
export function buildBadgeSystem(ordering: Ordering): System {
  const pickTimestamp = (atMs: number, hlc: string): string =>
    ordering === 'hlc' ? hlc : new Date(atMs).toISOString()
  const badgeService = service(badge, tables('badge'), {
    handlers: {},
    subscriptions: [
      subscribe(web.written, async ({ tx, event: { customer, name, atMs }, hlc }) => {
        await tx.query(UPSERT_IF_LATER, [customer, name, pickTimestamp(atMs, hlc)])
      }),
      subscribe(clerk.corrected, async ({ tx, event: { customer, name, atMs }, hlc }) => {
        await tx.query(UPSERT_IF_LATER, [customer, name, pickTimestamp(atMs, hlc)])
      }),
    ],
  })
  return system('names', { services: [webService, clerkService, badgeService] })
}

/** Enters a misspelled name, waits until `clerk` has received it, and then corrects it. */
export async function writeAndCorrect(world: WorkloadContext, customer: string): Promise<void> {
  const { write } = world.client(web)
  const { correct, read } = world.client(clerk)
  await retryUntilTrue(
    world,
    async () => (await write.outcome({ customer, name: 'Aad' })).kind === 'ok',
  )
  await retryUntilTrue(world, async () => {
    const seen = await read.outcome({ customer })
    return seen.kind === 'ok' && seen.value.name === 'Aad'
  })
  await retryUntilTrue(
    world,
    async () => (await correct.outcome({ customer, name: 'Ada' })).kind === 'ok',
  )
}

async function retryUntilTrue(
  world: WorkloadContext,
  attempt: () => Promise<boolean>,
): Promise<void> {
  for (let tries = 0; tries < 1_000; tries += 1) {
    if (await attempt()) return
    await world.sleep('20ms')
  }
  throw new Error('The request did not succeed after 1,000 attempts.')
}
