/**
 * Measures event delivery and commands on databases that already hold many rows.
 * Arguments: the number of rows, and the URLs of the source and target databases.
 */
import { randomInt, randomUUID } from 'node:crypto'
import { formatTimestamp, nodeClock } from '../../packages/holdfast/src/base/world/index.ts'
import { PRODUCERS } from '../events/pipeline.ts'
import type { Sample } from '../method/benchmark.ts'
import { serve } from '../method/child.ts'
import { connected } from '../method/postgres.ts'
import { post } from '../method/services.ts'
import { startShop } from './shop.ts'

/** The first events are not timed, because a starting relay also counts its backlog. */
const UNTIMED_EVENTS = 2_000
const TIMED_EVENTS = 3_000
const COMMANDS_PER_PRODUCER = 50
/** Gives all keys the same number of digits, so that they sort in numeric order. */
const FIRST_KEY = 100_000_000

const EVENT_HEADERS = {
  event: 'orders.placed',
  traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
  // The relay does not deliver expired events, so the time must be current.
  time: formatTimestamp(nodeClock.wallMs()),
}

const [, , rowCount = '', sourceUrl = '', targetUrl = ''] = process.argv
const rows = Number(rowCount)
const shop = await startShop(sourceUrl, [targetUrl])
// Starting the service once creates its tables.
await (await shop.startOrders()).drain()
const [source, target] = [await connected(sourceUrl), await connected(targetUrl)]

await Promise.all([fillInbox(), fillOutbox(rows)])
// Flush the bulk load now, so that PostgreSQL does not do it during a sample.
await source.query('analyze hf.outbox; checkpoint')
await sample()
serve({ sample })

async function sample(): Promise<Sample> {
  const before = shop.consumed.count
  const result = { drainUs: await measureDrain(), commandUs: await measureCommands() }
  // Restore the size of both tables for the next sample.
  await fillOutbox(shop.consumed.count - before)
  await target.query("delete from hf.inbox where kind = hf.inbox_kind('event')")
  return result
}

/** Starts the relay and times the events at the front of the backlog. */
async function measureDrain(): Promise<number> {
  const { consumed } = shop
  const before = consumed.count
  const orders = await shop.startOrders()
  await consumed.waitFor(before + UNTIMED_EVENTS)
  const [startCount, startMs] = [consumed.count, performance.now()]
  await consumed.waitFor(startCount + TIMED_EVENTS)
  const us = ((performance.now() - startMs) * 1_000) / (consumed.count - startCount)
  await orders.drain()
  return us
}

async function measureCommands(): Promise<number> {
  const produce = async (): Promise<void> => {
    for (let sent = 0; sent < COMMANDS_PER_PRODUCER; sent += 1) await sendCommand()
  }
  const startMs = performance.now()
  await Promise.all(Array.from({ length: PRODUCERS }, produce))
  return ((performance.now() - startMs) * 1_000) / (PRODUCERS * COMMANDS_PER_PRODUCER)
}

/** The key sorts among the stored keys. Sequential keys would touch only a few index pages. */
async function sendCommand(): Promise<void> {
  const [shipments] = shop.subscribers
  if (shipments === undefined) throw new Error('The shop has no subscriber.')
  const orderId = `${FIRST_KEY + randomInt(rows)}-${randomUUID()}`
  await post(shipments, '/shipments0/note', { orderId })
}

async function fillOutbox(count: number): Promise<void> {
  await source.query(
    `insert into hf.outbox (edge, partition, id, key, payload, headers)
     select 'orders>shipments0', n % 4, gen_random_uuid()::text, 'k' || n, '{"orderId":"o"}', $2::jsonb
     from (select generate_series(1, $1::int) as n) as numbers`,
    [count, JSON.stringify(EVENT_HEADERS)],
  )
  await source.query('vacuum hf.outbox')
}

/** Fills the inbox with copies of the row that one real command stores. */
async function fillInbox(): Promise<void> {
  await sendCommand()
  await target.query(
    `insert into hf.inbox (id, kind, status, fingerprint, response)
     select hf.inbox_id('filler', ($1 + n)::text), kind, status, fingerprint, response
     from hf.inbox, generate_series(1, $2::int) as n`,
    [FIRST_KEY, rows],
  )
  await target.query('vacuum analyze hf.inbox')
}
