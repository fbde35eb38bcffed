/**
 * The baseline of the `events` benchmark: a hand-written outbox with Holdfast's transactions. Each order is committed
 * with its outbox row, and each event with its inbox row. Every statement is prepared.
 *
 * It has no ordering, retries, leases or dead letters, and its relay calls the consumer without a network.
 */
import { Pool } from 'pg'
import { inTransaction } from '../method/transaction.ts'
import { type Databases, type Pipeline, PRODUCERS } from './pipeline.ts'

const BATCH_MAX = 500

const OUTBOX_TABLE =
  'create table outbox (id bigint generated always as identity primary key, payload text not null)'
const ORDER = { name: 'order', text: "insert into orders values ($1, 'ada', 500)" }
const EMIT = { name: 'emit', text: 'insert into outbox (payload) values ($1)' }
const TAKE = {
  name: 'take',
  text: `delete from outbox where id = any(array(
    select id from outbox order by id limit ${BATCH_MAX} for update skip locked)) returning payload`,
}
const CLAIM = { name: 'claim', text: 'insert into inbox values ($1) on conflict do nothing' }
const SHIP = { name: 'ship', text: 'insert into shipments values ($1)' }

/** Starts to pass order IDs to `consume`, and returns the function with which the relay sends them. */
export type Transport = (
  consume: (orderId: string) => Promise<void>,
) => Promise<(orderIds: readonly string[]) => Promise<unknown>>

const direct: Transport = async (consume) => (orderIds) => Promise.all(orderIds.map(consume))

/** Starts the hand-written pipeline. Its relay runs until the process exits. */
export async function startBaseline(
  { source, target }: Databases,
  onConsumed: (orderId: string) => void,
  transport: Transport = direct,
): Promise<Pipeline> {
  const producers = new Pool({ connectionString: source, max: PRODUCERS })
  const reader = new Pool({ connectionString: source, max: 1 })
  const consumers = new Pool({ connectionString: target, max: PRODUCERS })
  await reader.query(OUTBOX_TABLE)
  const consume = async (orderId: string): Promise<void> => {
    if (await shipOnce(consumers, orderId)) onConsumed(orderId)
  }
  const deliver = await transport(consume)
  let wakeup = Promise.withResolvers<void>()
  const relay = async (): Promise<never> => {
    for (;;) {
      wakeup = Promise.withResolvers()
      // The shipments are committed before the deletion of the outbox rows, so delivery is at least once.
      const delivered = await inTransaction(reader, async (client) => {
        const { rows } = await client.query<{ payload: string }>(TAKE)
        if (rows.length > 0) await deliver(rows.map(({ payload }) => payload))
        return rows.length
      })
      if (delivered === 0) await wakeup.promise
    }
  }
  void relay()
  return {
    async send(orderId) {
      await inTransaction(producers, async (client) => {
        await client.query({ ...ORDER, values: [orderId] })
        await client.query({ ...EMIT, values: [orderId] })
      })
      wakeup.resolve()
    },
  }
}

/** Returns false for a duplicate. */
function shipOnce(pool: Pool, orderId: string): Promise<boolean> {
  return inTransaction(pool, async (client) => {
    const { rowCount } = await client.query({ ...CLAIM, values: [orderId] })
    if (rowCount === 0) return false
    await client.query({ ...SHIP, values: [orderId] })
    return true
  })
}
