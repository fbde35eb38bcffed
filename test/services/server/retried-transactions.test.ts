/** A handler that modifies its arguments gets the original values again when its transaction is retried. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { z } from 'zod'
import { event, type SqlExecutor, subscribe, subscribeBatch, withPrepare } from 'holdfast'
import { command, contract, query, service, sql, system } from 'holdfast/services'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { copyForAttempt } from '../../../src/core/transaction/copy-for-attempt.ts'
import { BATCH_MEDIA_TYPE, writeEnvelopes } from '../../../src/core/events/envelope/envelope.ts'
import { pglite } from '../../support/databases.ts'
import { eventDatabase, incomingRequest, createTestContext } from '../../support/event-world.ts'
import { createServiceServer } from '../../support/service-server.ts'

const Items = z.object({ items: z.array(z.string()) })
const feed = contract('feed', {
  single: event({ payload: Items }),
  batched: event({ payload: Items }),
})
const store = contract('store', {
  save: command({ input: Items }),
  savePrepared: command({ input: Items }),
  read: query({ input: Items, output: z.void() }),
})

/** What each attempt received. */
const attempts: string[] = []

/** Empties the array, and fails with a deadlock on the first attempt. */
async function consume(tx: SqlExecutor, items: string[]): Promise<void> {
  attempts.push(items.splice(0).join())
  if (attempts.length === 1) await tx.query(`do $$ begin raise using errcode = '40P01'; end $$`)
}

const db = sql({ migrations: new URL('file:///nowhere/') })
const storeService = service(store, db, {
  handlers: {
    save: ({ tx, input }) => consume(tx, input.items),
    savePrepared: withPrepare(
      async () => ({ items: ['a', 'b'] }),
      ({ tx, prepared }) => consume(tx, prepared.items),
    ),
    read: ({ tx, input }) => consume(tx, input.items),
  },
  subscriptions: [
    subscribe(feed.single, ({ tx, event: { items } }) => consume(tx, items)),
    subscribeBatch(feed.batched, ({ tx, events }) => consume(tx, events[0]?.event.items ?? [])),
  ],
})
const shop = system('shop', { services: [service(feed, db, { handlers: {} }), storeService] })
const database = await eventDatabase(await pglite.fresh('core'))
after(() => database.close())
const context = createTestContext(
  { system: shop, service: storeService },
  { world: nodeWorld(httpNetwork()), database },
)
const payload = { items: ['a', 'b'] }

function requestFor(name: string) {
  const deadline = { 'holdfast-deadline-ms': '30000' }
  if (name in store) {
    const headers = { 'content-type': 'application/json', ...deadline }
    return { ...incomingRequest(JSON.stringify(payload), headers), path: `/store/${name}` }
  }
  const message = {
    id: name,
    edge: 'feed>store',
    event: `feed.${name}`,
    key: '',
    payload,
    time: new Date().toISOString(),
    traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
    attempt: 1,
  }
  return incomingRequest(writeEnvelopes([message], 'feed'), {
    'content-type': BATCH_MEDIA_TYPE,
    ...deadline,
  })
}

for (const name of ['save', 'savePrepared', 'read', 'single', 'batched']) {
  test(`${name}: both attempts receive the whole value`, async () => {
    attempts.length = 0

    const { status } = await createServiceServer({ ...context, access: 'audit' }).handle(
      requestFor(name),
    )

    assert.ok(status < 300, String(status))
    assert.deepEqual(attempts, ['a,b', 'a,b'])
  })
}

test('the copy keeps cycles, copies collections and dates, and shares other class instances', () => {
  const url = new URL('https://example.com/')
  const value = { at: new Date(0), tags: new Set(['a']), byId: new Map([[1, [1]]]), url, self: {} }
  value.self = value

  const copy = copyForAttempt(value) as typeof value

  assert.deepEqual(copy, value)
  assert.equal(copy.self, copy)
  assert.equal(copy.url, url)
  assert.ok(copy.at !== value.at && copy.tags !== value.tags)
  assert.notEqual(copy.byId.get(1), value.byId.get(1))
})
