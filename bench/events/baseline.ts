/**
 * The baseline of the `events` benchmark: a hand-written outbox with one statement per order and batched delivery.
 *
 * It has no ordering, retries, leases or dead letters. It shows the limit that PostgreSQL sets.
 */
import { type Client, Pool } from 'pg'
import { connected } from '../method/postgres.ts'
import { PRODUCERS, type StartPipeline } from './pipeline.ts'

const BATCH_MAX = 500

const OUTBOX_TABLE =
  'create table outbox (id bigint generated always as identity primary key, payload text not null)'
const SEND = `with placed as (insert into orders values ($1, 'ada', 500))
  insert into outbox (payload) values ($2)`
const TAKE = `delete from outbox where id in (
  select id from outbox order by id limit ${BATCH_MAX} for update skip locked) returning payload`
const CONSUME = `with fresh as (
  insert into inbox select unnest($1::text[]) on conflict do nothing returning event_id)
  insert into shipments select event_id from fresh`

/** Starts the hand-written pipeline. Its relay runs until the process exits. */
export const startBaseline: StartPipeline = async ({ source, target }, onConsumed) => {
  const producers = new Pool({ connectionString: source, max: PRODUCERS })
  const [reader, writer] = [await connected(source), await connected(target)]
  await reader.query(OUTBOX_TABLE)
  let wakeup = Promise.withResolvers<void>()
  const relay = async (): Promise<never> => {
    for (;;) {
      wakeup = Promise.withResolvers()
      const orderIds = await moveBatch(reader, writer)
      for (const orderId of orderIds) onConsumed(orderId)
      if (orderIds.length === 0) await wakeup.promise
    }
  }
  void relay()
  return {
    async send(orderId) {
      await producers.query({ name: 'send', text: SEND, values: [orderId, orderId] })
      wakeup.resolve()
    },
  }
}

/** Commits the shipments before deleting the outbox rows, so delivery is at least once. */
async function moveBatch(reader: Client, writer: Client): Promise<readonly string[]> {
  await reader.query('begin')
  const { rows } = await reader.query<{ payload: string }>({ name: 'take', text: TAKE })
  const ids = rows.map(({ payload }) => payload)
  if (ids.length > 0) await writer.query({ name: 'consume', text: CONSUME, values: [ids] })
  await reader.query('commit')
  return ids
}
