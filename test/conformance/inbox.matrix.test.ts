/**
 * Tests the inbox on every engine. Concurrent duplicates are tested in
 * `inbox-races.matrix.test.ts` and `database-concurrency.matrix.test.ts`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { executeCommand } from '../../src/core/transaction/idempotent-transaction.ts'
import { inboxId, inboxKind } from '../../src/core/transaction/inbox-id.ts'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import { claim, storeResponse, findRecord } from '../../src/core/transaction/inbox.ts'
import type { Database } from '../../src/core/db/database.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { engines } from '../support/databases.ts'
import {
  eventDatabase,
  eventSystem,
  manualWorld,
  createTestContext,
} from '../support/event-world.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const bounds = { timeoutMs: 120_000 }

for (const engine of engines) {
  test(`${engine.name}: the SQL functions find the row of a key, and a UUID keeps its time order`, async () => {
    await using fresh = await engine.fresh()
    const database = openDatabase(fresh, world)
    await migrate(database, [])
    const scope = 'call:a.b:@é:c'
    const timed = '0190c2f1-7a3b-7c00-8000-000000000001'

    for (const key of ['k', '🌊 \\x00', timed, timed.replace('-7c', '-4c')]) {
      const { rows } = await database.query(
        `select replace(hf.inbox_id($1, $2)::text, '-', '') as id, hf.inbox_kind($3) as kind`,
        [scope, key, 'call:a.b:transient'],
      )
      assert.deepEqual(rows, [{ id: inboxId(scope, key), kind: inboxKind(scope, 'transient') }])
    }
    assert.match(inboxId(scope, timed), /^0190c2f17a3b[0-9a-f]{20}$/)
  })

  test(`${engine.name}: replays-are-byte-identical: a stored response is returned byte for byte`, async () => {
    await using fresh = await engine.fresh()
    const database = openDatabase(fresh, world)
    await migrate(database, [])
    const inboxKey = { scope: 'call:a.b:c', id: 'k', fingerprint: new Uint8Array([0, 1, 255]) }
    const body = '{"b":1,  "a":1.0,"b":2,"é":"🌊"}'

    const claimed = await database.transaction(bounds, async (tx) => {
      const isFirst = await claim(tx, inboxKey)
      await storeResponse(tx, inboxKey, { status: 201, body })
      return isFirst
    })
    const again = await database.transaction(bounds, (tx) => claim(tx, inboxKey))

    assert.deepEqual([claimed, again], [true, false])
    assert.deepEqual(await findRecord(database, inboxKey), {
      state: 'done',
      fingerprint: Buffer.from([0, 1, 255]),
      status: 201,
      body,
    })
    assert.equal(await findRecord(database, { ...inboxKey, scope: 'other' }), undefined)
  })

  test(`${engine.name}: transaction-begins-with-its-key: a claim is rolled back with its transaction`, async () => {
    await using fresh = await engine.fresh()
    const database = openDatabase(fresh, world)
    await migrate(database, [])
    const inboxKey = { scope: 's', id: 'k' }

    const failing = database.transaction(bounds, async (tx) => {
      await claim(tx, inboxKey)
      throw new RangeError('crashed')
    })

    await assert.rejects(failing, RangeError)
    assert.equal(await findRecord(database, inboxKey), undefined)
  })

  test(`${engine.name}: a command whose key was canceled before it arrived is never executed`, async () => {
    await using fresh = await engine.fresh()
    const database = await eventDatabase(fresh)
    const { system, orders: service } = eventSystem()
    const serviceContext = createTestContext(
      { system, service },
      { world: manualWorld(), database },
    )
    const claimed = { scope: 'call:orders.touch:c', id: 'k' }
    let runs = 0
    await database.query(
      `insert into hf.inbox (id, kind, state) values (hf.inbox_id($1, $2), 0, 'cancelled')`,
      [claimed.scope, claimed.id],
    )

    const late = executeCommand(
      serviceContext,
      { claim: claimed, timeoutMs: 120_000 },
      async () => {
        runs += 1
        return { status: 200, body: '', events: [], isRefused: false }
      },
    )

    await assert.rejects(late, (error) => isHoldfastError(error, 'HF_IDEMPOTENCY_KEY_CANCELLED'))
    assert.equal(runs, 0)
  })

  test(`${engine.name}: replays-are-byte-identical: the response is stored with the effect, even if the process crashes right after the commit`, async () => {
    await using fresh = await engine.fresh()
    const database = await eventDatabase(fresh)
    const { system, orders: service } = eventSystem()
    const crashingDatabase: Database = {
      ...database,
      transaction: async (options, work) => {
        await database.transaction(options, work)
        throw new RangeError('died')
      },
    }
    const serviceContext = createTestContext(
      { system, service },
      { world: manualWorld(), database: crashingDatabase },
    )
    const inboxKey = { scope: 'call:orders.touch:c', id: 'k' }

    const first = executeCommand(
      serviceContext,
      { claim: inboxKey, timeoutMs: 120_000 },
      async (tx) => {
        await tx.query(`insert into seen (key, n) values ('k', 1)`)
        return { status: 201, body: 'done', events: [], isRefused: false }
      },
    )
    await assert.rejects(first, RangeError)

    const record = await findRecord(database, inboxKey)
    assert.equal((await database.query('select * from seen')).rowCount, 1)
    assert.deepEqual([record?.status, record?.body], [201, 'done'])
  })
}
