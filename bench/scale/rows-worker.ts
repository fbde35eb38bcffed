/**
 * Both ends of a pipe of events, whose databases already hold many rows. Arguments: how many, and the URLs of the
 * source and of the target.
 *
 * What waits is on the edge that is measured: the relay starts, and the first events are on their way while
 * all the others wait behind them. After each window the outbox is filled up again.
 */
import { randomInt, randomUUID } from 'node:crypto'
import { isoMoment, nodeClock } from '#world'
import { SENDERS } from '../events/pipe.ts'
import type { Sample } from '../method/bench.ts'
import { serve } from '../method/child.ts'
import { post } from '../method/post.ts'
import { connected } from '../method/postgres.ts'
import { openShop } from './shop.ts'

/** The early ones are not timed: a relay that starts counts what waits, and that takes one of two processors. */
const EVENTS = { early: 4_000, timed: 4_000 }
const COMMANDS = 320
/** All keys have as many digits. */
const KEY_FIRST = 100_000_000
const WARM_WINDOWS = 3

/** An event that is older than a week is not delivered. */
const HEAD = {
  event: 'orders.placed',
  traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
  time: isoMoment(nodeClock.wallMs()),
}

const [, , rows = '', sourceUrl = '', targetUrl = ''] = process.argv
const shop = await openShop(sourceUrl, [targetUrl])
// Its tables are made by its first start.
await (await shop.startOrders()).drain()
const [source, target] = [await connected(sourceUrl), await connected(targetUrl)]

serve({
  async fill() {
    // Two databases, and two processors to write them.
    await Promise.all([fillInbox(), fillOutbox(Number(rows))])
    // What was written in bulk is on the disk: the server must not see to it while it is timed.
    await source.query('analyze hf.outbox; checkpoint')
    return {}
  },
  async warm() {
    // oxlint-disable-next-line no-await-in-loop -- one window after the other.
    for (let n = 0; n < WARM_WINDOWS; n += 1) await sample()
    return {}
  },
  sample,
})

async function sample(): Promise<Sample> {
  const before = shop.effects.count
  const found = { drainUs: await drainUs(), claimUs: await claimUs() }
  await fillOutbox(shop.effects.count - before)
  // Else the smallest inbox would be thirty times its size at the end of a run.
  await target.query("delete from hf.inbox where scope = 'event:orders>shipments0'")
  return found
}

/** Starts the relay and takes the time of the first events, with all others behind them. */
async function drainUs(): Promise<number> {
  const { effects } = shop
  const before = effects.count
  const orders = await shop.startOrders()
  await effects.until(before + EVENTS.early)
  const [from, startedMs] = [effects.count, performance.now()]
  await effects.until(from + EVENTS.timed)
  const us = ((performance.now() - startedMs) * 1_000) / (effects.count - from)
  await orders.drain()
  return us
}

async function claimUs(): Promise<number> {
  const sender = async (): Promise<void> => {
    for (let sent = 0; sent < COMMANDS / SENDERS; sent += 1) {
      // oxlint-disable-next-line no-await-in-loop -- a sender sends one after the other.
      await note()
    }
  }
  const startedMs = performance.now()
  await Promise.all(Array.from({ length: SENDERS }, sender))
  return ((performance.now() - startedMs) * 1_000) / COMMANDS
}

/** Its key falls somewhere among the kept ones. Beside them, all would meet the same few pages of the index. */
async function note(): Promise<void> {
  const [shipments] = shop.subscribers
  if (shipments === undefined) throw new Error('there is one target')
  const orderId = `${KEY_FIRST + randomInt(Number(rows))}-${randomUUID()}`
  await post(shipments, '/shipments0/note', { orderId })
}

async function fillOutbox(count: number): Promise<void> {
  await source.query(
    `insert into hf.outbox (edge, part, id, key, body, head)
     select 'orders>shipments0', n % 4, gen_random_uuid()::text, 'k' || n, '{"orderId":"o"}', $2::jsonb
     from (select generate_series(1, $1::int) as n) as numbers`,
    [count, JSON.stringify(HEAD)],
  )
  await source.query('vacuum hf.outbox')
}

/** With copies of what one command leaves there. */
async function fillInbox(): Promise<void> {
  await note()
  await target.query(
    `insert into hf.inbox (scope, id, status, reply)
     select scope, $1 + generate_series(1, $2::int), status, reply from hf.inbox`,
    [KEY_FIRST, rows],
  )
  await target.query('vacuum analyze hf.inbox')
}
