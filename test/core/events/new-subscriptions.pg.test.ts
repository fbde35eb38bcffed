/**
 * An active subscription receives every later event, whichever release emits or relays it (ADR 0033).
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { connectSystem } from 'holdfast/services'
import { Pool } from 'pg'
import {
  activateSubscriptions,
  declaredRoutes,
  retireSubscriptions,
} from '../../../src/core/events/outbox/subscriptions.ts'
import { listDeadLetters } from '../../../src/core/events/dead-letters.ts'
import { eventOrphans } from '../../../src/core/events/relay/orphans.ts'
import { purgeOrphanedEvents } from '../../../src/core/operate/events/orphaned.ts'
import { nodeClock, nodeTimers } from '../../../src/core/base/world/node.ts'
import { writeEvents } from '../../../src/core/events/outbox/writer.ts'
import { pglite } from '../../support/databases.ts'
import { eventDatabase, manualWorld, createTestContext } from '../../support/event-world.ts'
import { findOrphanedWork } from '../../../src/core/queue/orphans.ts'
import { eventually } from '../../support/eventually.ts'
import { Deployment, orders, release } from '../../support/releases.ts'

const none = release()
const placed = release('placed')
const both = release('placed', 'cancelled')
const LONG = { timeoutMs: 60_000 }

function producerSite(version: typeof none, database: Deployment['orders']) {
  const [service] = version.services
  assert.ok(service)
  return createTestContext(
    { system: version, service },
    { world: { ...manualWorld(), clock: nodeClock }, database },
  )
}

describe('a new subscriber', { concurrency: 4 }, () => {
  test('receives the events of both releases during a rolling deploy', async () => {
    await using shop = await Deployment.create()
    await shop.start('ledger', placed)
    await shop.start('orders', none)
    await shop.emit(none, 'placed', -1)

    await shop.start('orders', placed)
    for (let n = 0; n < 6; n += 1) await shop.emit(n % 2 ? none : placed, 'placed', n)
    await shop.drained()

    assert.deepEqual(await shop.seen(), [0, 1, 2, 3, 4, 5])
  })

  test('receives the events of an older connectSystem', async () => {
    await using shop = await Deployment.create()
    await shop.start('orders', none)
    await using resources = new AsyncDisposableStack()
    const pool = resources.adopt(new Pool({ connectionString: shop.urls.orders }), (each) =>
      each.end(),
    )
    const client = resources.adopt(connectSystem(none, { pool }), (each) => each.close())
    const tx = resources.adopt(await pool.connect(), (each) => each.release())
    const emit = async (n: number): Promise<void> => {
      await tx.query('begin')
      await client.in(tx).emit(orders.placed, { key: 'k', n })
      await tx.query('commit')
    }
    await emit(-1)

    await shop.start('ledger', placed)
    await shop.start('orders', placed)
    await emit(1)
    await shop.drained()

    assert.deepEqual(await shop.seen(), [1])
  })

  test('receives several events of one transaction, and delayed ones, from the old release', async () => {
    await using shop = await Deployment.create()
    await shop.start('ledger', placed)
    await shop.start('orders', placed)
    const emissions = [
      { event: 'placed', key: 'k', payload: { key: 'k', n: 1 } },
      { event: 'cancelled', key: 'k', payload: { key: 'k', n: -1 } },
      { event: 'placed', key: 'k', payload: { key: 'k', n: 2 } },
      { event: 'placed', key: 'k', payload: { key: 'k', n: 3 }, due: { afterMs: 3_600_000 } },
    ]

    await shop.orders.transaction(LONG, (tx) =>
      writeEvents(producerSite(none, shop.orders), tx, emissions),
    )
    await eventually(async () => (await shop.waiting('due_at is null')) === 0)
    const early = await shop.seen()
    await shop.orders.query('update hf.outbox set due_at = now()')
    await shop.drained()

    assert.deepEqual(
      [early, await shop.seen()],
      [
        [1, 2],
        [1, 2, 3],
      ],
    )
  })

  for (const isolation of ['read committed', 'repeatable read', 'serializable'] as const) {
    test(`receives the event of a ${isolation} transaction that began before the activation`, async () => {
      await using shop = await Deployment.create()
      await shop.start('ledger', placed)
      await shop.start('orders', none)
      const [begun, activated] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      let runs = 0
      const old = shop.orders.transaction(LONG, async (tx) => {
        runs += 1
        await tx.query(`set transaction isolation level ${isolation}`)
        await tx.query('select from seen')
        begun.resolve()
        await activated.promise
        await shop.outbox(none)(tx, 'placed', { key: 'k', n: 2 })
      })
      await begun.promise

      await shop.start('orders', placed)
      await shop.emit(placed, 'placed', 1)
      activated.resolve()
      await old
      await shop.drained()

      assert.deepEqual(await shop.seen(), [1, 2])
      if (isolation !== 'serializable') assert.equal(runs, 1)
    })
  }

  test('is not active until a transaction that has already emitted ends, and blocks no emitter', async () => {
    await using shop = await Deployment.create()
    await shop.start('orders', none)
    const [emitted, finish] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const open = shop.orders.transaction(LONG, async (tx) => {
      await shop.outbox(none)(tx, 'placed', { key: 'k', n: 0 })
      emitted.resolve()
      await finish.promise
    })
    await emitted.promise

    const starting = shop.start('orders', placed)
    const blocked = `select from pg_locks where not granted and relation = 'hf.active_subscription'::regclass
      and database = (select oid from pg_database where datname = current_database())`
    await eventually(async () => (await shop.orders.query(blocked)).rowCount > 0)
    await shop.emit(none, 'placed', 0, 'other')
    const before = await shop.orders.query('select from hf.subscription')
    finish.resolve()
    await Promise.all([open, starting])
    const after = await shop.orders.query('select from hf.subscription')

    assert.deepEqual([before.rowCount, after.rowCount], [0, 1])
  })

  test('sees no gap in any key when it is activated under concurrent load', async () => {
    await using shop = await Deployment.create()
    await shop.start('ledger', placed)
    await shop.start('orders', none)
    const keys = ['a', 'b', 'c']
    await shop.orders.query('insert into seen (key, n) select unnest($1::text[]), 0', [keys])
    const [old, next] = [shop.outbox(none), shop.outbox(placed)]
    let isActive = false
    const write = async (key: string, outbox: typeof old): Promise<void> => {
      for (let left = 10; left > 0; left -= isActive ? 1 : 0) {
        await shop.orders.transaction(LONG, async (tx) => {
          const text = 'update seen set n = n + 1 where key = $1 returning n'
          const { rows } = await tx.query<{ n: number }>(text, [key])
          await outbox(tx, 'placed', { key, n: rows[0]?.n ?? 0 })
        })
      }
    }

    const oldWriters = keys.flatMap((key) => [write(key, old), write(key, old)])
    await Promise.all([shop.start('orders', placed), shop.start('orders', placed)])
    isActive = true
    await Promise.all([...oldWriters, ...keys.map((key) => write(key, next))])
    await shop.drained()

    const { rows } = await shop.orders.query<{ key: string; n: number }>('select key, n from seen')
    for (const { key, n: last } of rows) {
      const seen = await shop.seen(key)
      assert.ok(seen.length >= 28)
      assert.deepEqual(
        seen,
        seen.map((_, index) => last - seen.length + 1 + index),
      )
    }
  })

  test('is activated by a role that owns nothing', async () => {
    await using shop = await Deployment.create()
    await shop.start('ledger', placed)
    await shop.start('orders', none)

    await shop.start('orders', placed, await shop.restrictedRole('subscribing'))
    await shop.emit(none, 'placed', 1)
    await shop.drained()

    assert.deepEqual(await shop.seen(), [1])
  })

  test('gets a new event type through an old relay, after the old consumer has rejected it', async () => {
    await using shop = await Deployment.create()
    await shop.start('ledger', placed)
    await shop.start('orders', placed)
    await activateSubscriptions(producerSite(both, shop.orders))
    await shop.orders.query(`update hf.subscription set declared_at = 'infinity'`)
    await shop.emit(placed, 'cancelled', 1)
    await shop.emit(placed, 'placed', 2)

    // One more counted failure would make it a dead letter.
    const rewind = `update hf.waiting_event set failures = 44, error = 'rewound', wake_at = now()
      where status = 'scheduled' and failures < 44`
    const rejected = `select status from hf.waiting_event where failures >= 44 and error like 'HF_EVENT_NO_SUBSCRIPTION%'`
    await eventually(async () => (await shop.orders.query(rewind)).rowCount === 1)
    await eventually(async () => (await shop.orders.query(rejected)).rowCount === 1)
    const dead = await listDeadLetters(shop.orders)
    await shop.start('ledger', both)
    await shop.orders.query(
      `update hf.waiting_event set wake_at = now() where status = 'scheduled'`,
    )
    await shop.drained()

    assert.deepEqual([dead, await shop.seen()], [[], [1, 2]])
  })

  test('receives what was emitted during a rollback of the producer', async () => {
    await using shop = await Deployment.create()
    await shop.start('ledger', placed)
    await (await shop.start('orders', placed)).drain()
    await shop.orders.query(`update hf.subscription set declared_at = now() - interval '1 day'`)

    await shop.start('orders', none)
    await shop.emit(none, 'placed', 1)
    await shop.orders.query(`update hf.outbox set created_at = now() - interval '1 minute'`)
    const [orphan] = await findOrphanedWork(shop.orders, [eventOrphans(none)])
    await shop.start('orders', placed)
    await shop.emit(placed, 'placed', 2)
    await shop.drained()

    assert.match(orphan?.fix ?? '', /orders\.placed.*purge 'orders>ledger'/)
    assert.deepEqual(await shop.seen(), [1, 2])
  })

  test('does not block the other events of its edge while both ends are rolled back', async () => {
    await using shop = await Deployment.create()
    await shop.start('ledger', placed)
    await (await shop.start('orders', both)).drain()
    await shop.orders.query(`update hf.subscription set declared_at = now() - interval '1 day'`)

    await shop.start('orders', placed)
    await shop.emit(placed, 'cancelled', 1)
    await shop.emit(placed, 'placed', 2)
    await eventually(async () => (await shop.seen()).length > 0)
    await shop.start('ledger', both)
    await shop.start('orders', both)
    await shop.drained()

    assert.deepEqual(await shop.seen(), [2, 1])
  })

  test('is subject to the backlog limit in a release that does not declare it', async () => {
    await using shop = await Deployment.create()
    await (await shop.start('orders', release('limited', 'optional'))).drain()
    await shop.emit(none, 'limited', 1)
    await shop.emit(none, 'limited', 2)

    await assert.rejects(shop.emit(none, 'limited', 3), {
      code: 'HF_OUTBOX_FULL',
      fix: /purge 'orders>ledger'/,
    })
    assert.deepEqual(await shop.emit(none, 'optional', 4), ['orders>ledger'])
    assert.equal(await shop.waiting(), 2)
  })

  test('gets no more rows once it is retired, and the rest of its edge is kept', async () => {
    await using shop = await Deployment.create()
    await (await shop.start('orders', both)).drain()
    await shop.emit(none, 'placed', 1)
    await shop.emit(none, 'cancelled', 2)

    const timing = { clock: nodeClock, timers: nodeTimers }
    await retireSubscriptions(shop.orders, timing, declaredRoutes(release('cancelled')))
    const decision = { by: 'ada', reason: 'removed' }
    const skipped = await purgeOrphanedEvents(shop.orders, 'orders>ledger', decision, [
      'orders.placed',
    ])
    await shop.emit(none, 'cancelled', 3)
    await shop.emit(none, 'placed', 4)

    const { rows } = await shop.orders.query(
      `select payload -> 'n' as n from hf.outbox order by seq`,
    )
    assert.deepEqual([skipped, rows], [1, [{ n: 1 }, { n: 4 }]])
  })

  test('is retired by the next release on an embedded database', async () => {
    await using fresh = await pglite.fresh()
    const database = await eventDatabase(fresh)

    await activateSubscriptions(producerSite(both, database))
    await activateSubscriptions(producerSite(placed, database))

    const { rows } = await database.query('select edge, event from hf.active_subscription')
    assert.deepEqual(rows, [{ edge: 'orders>ledger', event: 'orders.placed' }])
  })
})
