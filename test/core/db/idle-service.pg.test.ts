/**
 * An idle service seldom polls, but still finds new work. The tests run
 * concurrently, because they mostly wait.
 */
import assert from 'node:assert/strict'
import { after, before, describe, mock, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { Client } from 'pg'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import {
  confirmation,
  orders,
  place,
  shop,
  type ShopUrls,
  startShop,
  waitForOrder,
  waitForRow,
} from '../../support/shop/shop.ts'
import { holdfast } from '../../support/holdfast.ts'
import { connectSystem } from 'holdfast/services'

const sent: { readonly database: string | undefined; readonly text: string }[] = []

/** The databases whose probes are made to find nothing. */
const blinded = new Set<string | undefined>()

function statementsOf(url: string): readonly string[] {
  const name = new URL(url).pathname.slice(1)
  return sent.filter(({ database }) => database === name).map(({ text }) => text)
}

async function createUrls(): Promise<ShopUrls> {
  return { orders: await freshPostgresUrl(), ledger: await freshPostgresUrl() }
}

const isProbe = (text: string): boolean =>
  [/hf\.outbox/, /hf\.job\s/, /hf\.job_schedule/].every((table) => table.test(text))

/** Waits for a probe on behalf of the relay, the job worker and the scheduler. */
async function waitUntilAsleep({ orders: url }: ShopUrls): Promise<void> {
  const start = statementsOf(url).length
  await eventually(() => statementsOf(url).slice(start).some(isProbe), 'all workers sleep')
}

describe('an idle service', { concurrency: true }, () => {
  let restore: (() => void) | undefined
  before(() => {
    const query: unknown = Reflect.get(Client.prototype, 'query')
    assert.ok(typeof query === 'function')
    const spy = mock.method(Client.prototype, 'query', function (this: Client, ...args: unknown[]) {
      const text = String(Object(args[0]).text ?? args[0])
      sent.push({ database: this.database, text })
      const isBlinded = blinded.has(this.database) && text.includes('each(due_at')
      if (isBlinded) Object.assign(Object(args[0]), { handleDataRow: () => {} })
      return query.apply(this, args)
    })
    restore = () => spy.mock.restore()
  })
  after(() => restore?.())

  test('runs at most one statement every 2 seconds, and wakes for a request', async (t) => {
    const urls = await createUrls()
    await using running = await startShop(urls)
    await waitUntilAsleep(urls)
    const [start, startedMs] = [statementsOf(urls.orders).length, performance.now()]

    await pause(20_000)

    // A slow machine may open another connection, whose first statements are not polls.
    const polls = statementsOf(urls.orders)
      .slice(start)
      .filter((text) => !/pg_backend_pid|pg_postmaster_start_time/.test(text))
    const seconds = (performance.now() - startedMs) / 1_000
    t.diagnostic(`${polls.length} statements in ${seconds.toFixed(1)} s`)
    assert.ok(polls.length <= Math.ceil(seconds / 2), polls.join('\n'))
    // From here on, no probe finds anything, so only a wakeup can start the work.
    blinded.add(new URL(urls.orders).pathname.slice(1))
    await place(running, 'a')
    await waitForOrder(urls, 'a')
  })

  test('finds the work that other processes store', async () => {
    const urls = await createUrls()
    await using _ = await startShop(urls)
    await waitUntilAsleep(urls)
    const client = new Client(urls.orders)
    await client.connect()

    await client.query(`begin; insert into orders (id) values ('a')`)
    await connectSystem(shop).in(client).emit(orders.placed, { id: 'a' }, { delay: '1s' })
    await holdfast.in(client).workflows.start(confirmation, { id: 'a' })
    await client.query(`update hf.job_schedule set slot_at = now(), next_at = now(); commit`)
    await client.end()

    await waitForOrder(urls, 'a')
    await waitForRow(urls.orders, `select from orders where id = 'scheduled'`)
  })
})
