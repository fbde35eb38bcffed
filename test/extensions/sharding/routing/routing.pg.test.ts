/**
 * Every entry point of a sharded service runs on the owner of its bucket, also when that changes.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { serviceContextOf } from '../../../../src/services/host/host.ts'
import { eventually } from '../../../support/eventually.ts'
import { convertOldRows } from '../../../support/old-rows.ts'
import { runOnHost } from '../../../support/operations.ts'
import { excludeMigrations } from '../../../../src/core/schema/migrate.ts'
import { cartsEdge as carts, cartsService } from './carts/system.ts'
import { customerIn, Rig } from './rig.ts'

const [onA, onB] = [customerIn(0), customerIn(1)]
const HOUR_MS = 3_600_000

describe('a sharded service', () => {
  test('commands, compensations, reads, events and batches run on the shard of their key', async () => {
    await using rig = await Rig.create()
    const { call, host } = await rig.start()

    await call(carts.add, { customer: onA, note: 'one' })
    await call(carts.add, { customer: onB, note: 'two' }, { idempotencyKey: 'k' })
    await call(carts.remove, { customer: onB, note: 'two' }, { idempotencyKey: 'k' })
    await call(carts.announce, { customer: onB, note: 'announced' })
    await call(carts.broadcast, { from: onA, to: [onA, onB, onA, onB] })

    await rig.waitForNotes('a', onA, ['greeted', 'greeted', 'one'])
    await rig.waitForNotes('b', onB, ['announced', 'greeted', 'greeted', 'removed two', 'two'])
    assert.deepEqual([await rig.stored('a', onB), await rig.stored('b', onA)], [[], []])
    assert.equal(await call(carts.count, { customer: onB }), 5)
    assert.deepEqual(
      (await host.inspect()).shards?.map(({ name }) => name),
      ['a', 'b'],
    )
  })

  test('bad keys are rejected: an empty shard key, one idempotency key for two shard keys, and a workflow of another key', async () => {
    await using rig = await Rig.create()
    const { call } = await rig.start()

    await assert.rejects(call(carts.add, { customer: '', note: 'x' }), {
      code: 'HF_SHARD_KEY_INVALID',
    })
    const outcomes = await Promise.all(
      [onA, onB].map((customer) =>
        call.outcome(carts.add, { customer, note: 'x' }, { idempotencyKey: 'k' }),
      ),
    )
    await assert.rejects(call(carts.checkout, { customer: onA, owner: onB, note: 's' }), {
      code: 'HF_HANDLER_FAILED',
    })

    const results = outcomes.map((each) => ('error' in each ? each.error.code : each.kind))
    assert.deepEqual(results.toSorted(), ['HF_IDEMPOTENCY_KEY_MISMATCH', 'ok'])
    assert.deepEqual(await call(carts.all, {}), ['x'])
  })

  test('an event without a shard key waits with the reason, and the others are consumed', async () => {
    await using rig = await Rig.create()
    const { call } = await rig.start()

    await call(carts.broadcast, { from: onA, to: ['', onB] })

    await rig.waitForNotes('b', onB, ['greeted'])
    const failed = `select from hf.waiting_event where error like 'HF_SHARD_KEY_INVALID%carts.greeted%'`
    await eventually(
      async () => (await rig.database('a').query(failed)).rowCount === 1,
      'the failure is recorded',
    )
  })

  test('an instance with a stale route neither writes nor reads the old copy', async () => {
    await using rig = await Rig.create()
    const [writer, reader] = [await rig.start(), await rig.start()]
    await rig.move(0, 'a', 'b')

    await writer.call(carts.add, { customer: onA, note: 'after' })

    assert.deepEqual([await rig.stored('a', onA), await rig.stored('b', onA)], [[], ['after']])
    assert.deepEqual(await reader.call(carts.notes, { customer: onA }), ['after'])
  })

  test('an instance that lacks the shard to which a bucket has moved says so', async () => {
    await using rig = await Rig.create()
    const { call } = await rig.start({ a: 'a' })
    await rig.start()
    await rig.move(0, 'a', 'b')

    await assert.rejects(call(carts.notes, { customer: onA }), { code: 'HF_DB_UNREACHABLE' })
  })

  test('requests wait during a cut-over, and neither a retry nor a listing repeats anything', async () => {
    await using rig = await Rig.create()
    const { call } = await rig.start()
    await call(carts.add, { customer: onA, note: 'before' }, { idempotencyKey: 'k' })
    await call(carts.add, { customer: onB, note: 'other' })
    const waiting: Promise<unknown>[] = []

    await rig.move(0, 'a', 'b', async () => {
      waiting.push(
        call(carts.all, {}),
        call(carts.add, { customer: onA, note: 'before' }, { idempotencyKey: 'k' }),
      )
      assert.deepEqual(await call(carts.notes, { customer: onB }), ['other'])
    })

    assert.deepEqual((await Promise.all(waiting))[0], ['before', 'other'])
    assert.deepEqual(await rig.stored('b', onA), ['before'])
    assert.deepEqual(await rig.stored('a', onA), ['before'], 'the old copy is still there')
    assert.deepEqual(await call(carts.all, {}), ['before', 'other'])
    await assert.rejects(call(carts.all, { isFiltered: false }), { code: 'HF_HANDLER_FAILED' })
  })

  test('only the new owner continues workflows, delivers events and answers operators', async () => {
    await using rig = await Rig.create()
    const { call, host } = await rig.start()
    await call(carts.checkout, { customer: onA, note: 'order' })
    await call(carts.announce, { customer: onA, note: 'due', delayMs: HOUR_MS })
    await rig.waitForNotes('a', onA, ['reserved'])
    const source = rig.database('a')
    const readOld = async (): Promise<unknown> =>
      (
        await source.query(
          'select (select json_agg(s) from hf.job s) as runs, (select count(*) from hf.outbox where bucket = 0)',
        )
      ).rows
    await eventually(
      async () =>
        (await source.query("select from hf.job where status = 'scheduled'")).rowCount === 1,
      'the run waits',
    )

    await rig.move(0, 'a', 'b')
    await source.query(`update hf.job set wake_at = now(), status = 'ready'`)
    await source.query(`update hf.outbox set due_at = now()`)
    const old = await readOld()
    await rig.database('b').query(`update hf.outbox set due_at = now()`)
    // These make the relay and the job worker of the old owner look at their tables.
    await call(carts.checkout, { customer: customerIn(2), note: 'later' })
    await call(carts.announce, { customer: customerIn(2), note: 'later' })
    await call(carts.pay, { customer: onA, note: 'order' })

    await rig.waitForNotes('b', onA, ['due', 'reserved', 'shipped'])
    await rig.waitForNotes('a', customerIn(2), ['later', 'reserved'])
    await eventually(async () =>
      assert.deepEqual(
        (await runOnHost(host, 'workflows.list')).map(({ id, status }) => `${id} ${status}`),
        ['later waiting', 'order completed'],
      ),
    )
    assert.partialDeepStrictEqual(await runOnHost(host, 'workflows.counts'), {
      all: { count: 2 },
      waiting: { count: 1 },
      completed: { count: 1 },
    })
    await source.query(`delete from hf.job where run_id = 'later'`)
    assert.deepEqual(await readOld(), old)
  })

  test('with the first shard down, an instance starts, learns routes from the others, and recovers', async () => {
    await using rig = await Rig.create()
    await (await rig.start()).drain()
    await rig.move(0, 'a', 'b')
    rig.down.add('a')

    const { call, host } = await rig.start()
    await call(carts.add, { customer: onA, note: 'moved' })
    await Promise.all(
      ['1', '2', '3', '4'].map((note) =>
        call(carts.add, { customer: onB, note }, { idempotencyKey: note }),
      ),
    )
    const { ready, shards } = await host.health.readiness()

    assert.deepEqual([ready, shards?.['a']?.reads, shards?.['b']?.writes], [true, 'down', 'up'])
    assert.equal((await host.health.consumerReadiness()).status, 503)
    await assert.rejects(call(carts.notes, { customer: customerIn(2) }), {
      code: 'HF_DB_UNREACHABLE',
    })
    rig.down.clear()
    await eventually(
      async () => (await host.health.readiness()).shards?.['a']?.reads === 'up',
      'shard a is used',
    )
    await eventually(
      async () => (await call.outcome(carts.notes, { customer: customerIn(2) })).kind === 'ok',
      'its routes are known',
    )
  })

  test('a shutdown does not wait for a late shard whose migration is blocked', async () => {
    await using rig = await Rig.create()
    await (await rig.start()).drain()
    rig.down.add('b')
    const instance = await rig.start()
    const blocked = `select from pg_locks join pg_database on oid = database
      where datname = current_database() and locktype = 'advisory' and not granted`

    await rig.database('b').transaction({ timeoutMs: 60_000 }, async (tx) => {
      await excludeMigrations(tx)
      rig.down.clear()
      await eventually(async () => (await tx.query(blocked)).rowCount > 0, 'the migration waits')
      await instance.drain()
    })
  })

  test('an unsharded service keeps its idempotency keys, pending events and running workflows', async () => {
    await using rig = await Rig.create(['a', 'b'], 'workflows')
    const { sharding: _sharding, ...db } = cartsService.db
    const unsharded = { ...cartsService, db }
    const before = await rig.start({ a: 'a' }, unsharded)
    const [kept, undone] = [
      { customer: onB, note: 'kept' },
      { customer: onB, note: 'undone' },
    ]
    await before.call(carts.add, kept, { idempotencyKey: 'kept' })
    await before.call(carts.add, undone, { idempotencyKey: 'undone' })
    await before.call(carts.announce, { customer: onB, note: 'pending', delayMs: HOUR_MS })
    await before.call(carts.checkout, { customer: onB, note: 'order' })
    await rig.waitForNotes('a', onB, ['kept', 'reserved', 'undone'])
    await before.drain()

    const { call } = await rig.start()
    await call(carts.remove, undone, { idempotencyKey: 'undone' })
    await rig.move(1, 'a', 'b')
    await call(carts.add, kept, { idempotencyKey: 'kept' })
    await call(carts.remove, undone, { idempotencyKey: 'undone' })
    await call(carts.pay, { customer: onB, note: 'order' })

    const delayed = await rig.database('b').query('select from hf.outbox where due_at > now()')
    assert.equal(delayed.rowCount, 1)
    await rig.waitForNotes('b', onB, ['kept', 'removed undone', 'reserved', 'shipped', 'undone'])
    await assert.rejects(rig.start({ a: 'a' }, unsharded), /is not declared as sharded/)
  })

  test('an event that version 0.3 could still cancel is delivered from its shard', async () => {
    await using rig = await Rig.create()
    const before = await rig.start()
    await before.call(carts.announce, { customer: onB, note: 'reminder', delayMs: HOUR_MS })
    await before.drain()
    const shard = rig.database('b')
    await shard.query(
      `update hf.outbox set due_at = now(), headers = headers || '{"cancelable": true}'`,
    )
    await shard.query(
      `insert into hf.cancelable_event (id, event, cancel_id, due_at, bucket)
       select id, 'announced', 'c', due_at, bucket from hf.outbox`,
    )

    await convertOldRows(shard)

    await rig.start()
    await rig.waitForNotes('b', onB, ['reminder'])
  })

  test('unassigned-work-blocks-moves: events that arrived before the service was sharded follow their run, whenever it starts', async () => {
    await using rig = await Rig.create(['a', 'b'], 'workflows')
    const { sharding: _sharding, ...db } = cartsService.db
    const before = await rig.start({ a: 'a' }, { ...cartsService, db })
    const source = rig.database('a')
    for (const note of ['early', 'late']) await before.call(carts.pay, { customer: onB, note })
    await eventually(
      async () => (await source.query('table hf.workflow_event')).rowCount === 2,
      'the events are kept',
    )
    await before.drain()

    const { call } = await rig.start()
    await source.query(`update hf.workflow_event set type = 'noted'`)
    await assert.rejects(rig.move(1, 'a', 'b'), { fix: /It has events but has not started/ })
    await call(carts.checkout, { customer: onB, note: 'early' })
    await rig.waitForNotes('a', onB, ['reserved'])
    await source.query(`update hf.workflow_event set type = 'paid'`)
    await rig.move(1, 'a', 'b')
    await call(carts.checkout, { customer: onB, note: 'late' })
    await call(carts.pay, { customer: onB, note: 'early' })

    await rig.waitForNotes('b', onB, ['reserved', 'reserved', 'shipped', 'shipped'])
    const left = await source.query('select from hf.workflow_event where bucket < 0')
    assert.equal(left.rowCount, 0)
  })

  test('work with a shard key can read the unsharded tables, but not write to them', async () => {
    await using rig = await Rig.create()
    const shards = serviceContextOf((await rig.start()).host).shards ?? assert.fail()
    const { database } = shards.contextFor({ bucket: 0 })
    const run = (text: string) =>
      database.transaction({ timeoutMs: 120_000 }, (tx) => tx.application.query(text))

    for (const write of [`insert into setting values ('x')`, 'truncate setting'])
      await assert.rejects(run(write), /wrote to the unsharded table setting/)

    assert.deepEqual((await run('select from setting for share')).rows, [])
  })

  test('work without a shard key can use only the unsharded tables', async () => {
    await using rig = await Rig.create()
    const { database } =
      serviceContextOf((await rig.start()).host).shards?.unsharded ?? assert.fail()
    const run = (text: string): Promise<unknown> =>
      database.transaction({ timeoutMs: 120_000 }, (tx) => tx.application.query(text))

    await run(`insert into setting values ('x')`)
    await assert.rejects(
      run(`insert into entry values ('c', 'x')`),
      /sharded table entry was used without a shard key/,
    )
    await assert.rejects(run('select from entry'), { code: 'HF_HANDLER_FAILED' })
    assert.deepEqual(await rig.stored('a', 'c'), [])

    await rig.database('a').transaction({ timeoutMs: 120_000 }, (tx) =>
      tx.script(`alter table entry rename to entry_old;
        create table entry (like entry_old) partition by hash (customer);
        alter table entry attach partition entry_old for values with (modulus 1, remainder 0)`),
    )
    await assert.rejects(run('delete from entry_old'), /sharded table entry_old was used/)
  })

  test('a configuration or declaration that would misplace rows is refused', async () => {
    await using rig = await Rig.create(['a', 'b', 'c'])
    await (await rig.start()).drain()
    const sharding = cartsService.db.sharding ?? assert.fail()
    const declaring = (change: object) => ({
      ...cartsService,
      db: { ...cartsService.db, sharding: { ...sharding, ...change } },
    })

    await assert.rejects(rig.start({ a: 'b', b: 'a' }), /configured as shard 'a' is the shard 'b'/)
    await assert.rejects(rig.start({ a: 'a', b: 'a' }), /configured as shard 'b' is the shard 'a'/)
    await assert.rejects(rig.start({ a: 'a', b: 'c' }), /shard 'b' was initialized before/)
    await assert.rejects(rig.start({ a: 'c', b: 'b' }), /shard 'a' was initialized before/)
    await assert.rejects(rig.start({ b: 'b', a: 'a' }), /first shard must remain 'a'/)
    await assert.rejects(rig.start({ a: 'a' }), /shard 'b' owns buckets, but is not configured/)
    await assert.rejects(rig.start(undefined, declaring({ buckets: 16 })), /placed with 8 buckets/)
    await assert.rejects(rig.start(undefined, declaring({ keyType: 'uuid' })), /has the type text/)
    await assert.rejects(
      rig.start(undefined, declaring({ unshardedTables: [] })),
      /setting is in neither/,
    )
    await assert.rejects(
      rig.start({ a: 'a', b: 'b', c: 'c', d: 'c' }),
      /configured as shard 'd' is the shard 'c'/,
    )
    await rig.start({ a: 'a', b: 'b', c: 'c' })
  })
})
