/**
 * Races requests with one idempotency key against each other on PostgreSQL: duplicates, business
 * errors and compensations, at both isolation levels.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import type { Transaction } from '../../src/core/db/database.ts'
import {
  beginCompensationStatement,
  lockCompensated,
} from '../../src/services/server/compensation.ts'
import {
  executeCommand,
  executeTransaction,
  type HandlerResult,
} from '../../src/core/transaction/idempotent-transaction.ts'
import type { CommandResponse } from '../../src/core/transaction/stored-response.ts'
import { whenKeyIsFree } from '../../src/core/transaction/key-wait.ts'
import { insertRecordStatement } from '../../src/core/transaction/inbox.ts'
import type { TransactionIsolation } from '../../src/core/model/executor.ts'
import { nodeClock, nodeTimers } from '../../src/core/base/world/node.ts'
import type { World } from '../../src/core/base/world/world.ts'
import { postgres } from '../support/databases.ts'
import {
  createTestContext,
  eventDatabase,
  eventSystem,
  manualWorld,
} from '../support/event-world.ts'
import { eventually } from '../support/eventually.ts'

type Handler = (tx: Transaction) => Promise<HandlerResult>

const TIMEOUT_MS = 120_000
const claim = { scope: 'call:orders.touch:c', id: 'k' }
const DONE: HandlerResult = { status: 200, body: 'done', events: [], isRefused: false }
const REFUSED: HandlerResult = { status: 422, body: 'refused', events: [], isRefused: true }
const WRITE = `insert into seen (key, n) values ('k', 1)`
/** A connection that is being opened runs statements too, but these wait for nothing. */
const OPEN_TRANSACTIONS = `select from pg_stat_activity where datname = current_database()
  and backend_type = 'client backend' and xact_start is not null and (state <> 'active' or wait_event_type = 'Lock')`

const succeed: Handler = async (tx) => tx.query(WRITE).then(() => DONE)
const refuse: Handler = async (tx) => tx.query(WRITE).then(() => REFUSED)

const database = await eventDatabase(await postgres.fresh())
after(() => database.close())

/** Empties the database. Each instance has its own memory, and the rig counts the handlers that run. */
async function openRig(isolation: TransactionIsolation) {
  for (const table of ['seen', 'hf.inbox']) await database.query(`delete from ${table}`)
  const { system, orders } = eventSystem()
  const service = { ...orders, db: { ...orders.db, isolation } }
  // A request that polls continues when the test allows it, however slow the machine is.
  const waiting = new Set<() => void>()
  let isHolding = true
  const timers = {
    after: (ms: number, callback: () => void) => {
      if (!isHolding) return nodeTimers.after(ms, callback)
      waiting.add(callback)
      return () => void waiting.delete(callback)
    },
  }
  const newInstance = (time: Partial<World> = { timers }) =>
    createTestContext({ system, service }, { world: { ...manualWorld(), ...time }, database })
  const rig = {
    runs: 0,
    newInstance,
    send: (handler: Handler, instance = newInstance(), timeoutMs = TIMEOUT_MS) =>
      executeCommand(instance, { claim, timeoutMs }, (tx) => {
        rig.runs += 1
        return handler(tx)
      }),
    /** Starts a request, and returns once its handler has run. It ends when `finish` is called. */
    async hold(handler: Handler, instance = newInstance({ timers: nodeTimers })) {
      const [hasRun, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      const response = rig.send(async (tx) => {
        const result = await handler(tx)
        hasRun.resolve()
        return mayEnd.promise.then(() => result)
      }, instance)
      await hasRun.promise
      const finish = (): Promise<CommandResponse> => {
        mayEnd.resolve()
        return response
      }
      return { finish }
    },
    cancel: (instance = newInstance()) =>
      whenKeyIsFree(instance, claim, { timeoutMs: TIMEOUT_MS }, (timeoutMs) =>
        executeTransaction(instance, timeoutMs, async (tx) => {
          const { kind } = await lockCompensated(tx, claim)
          tx.beforeCommit(beginCompensationStatement(claim))
          return kind
        }),
      ),
    /** Lets each waiting request poll once. */
    poll(): void {
      for (const callback of waiting) callback()
      waiting.clear()
    },
    resume(): void {
      isHolding = false
      rig.poll()
    },
    /** Waits until this many requests wait, and checks that none of them has a connection. */
    async untilWaiting(count: number): Promise<void> {
      await eventually(() => waiting.size === count, `${count} requests wait`)
      const { rows } = await database.query(OPEN_TRANSACTIONS)
      assert.ok(rows.length <= 1, 'only the holder of the key is in a transaction')
    },
    countWrites: async () => (await database.query('select from seen')).rows.length,
  }
  return rig
}

const hasCode = (code: Parameters<typeof isHoldfastError>[1]) => (error: unknown) =>
  isHoldfastError(error, code)

/**
 * Refuses after a failed statement, which releases the transaction's locks. PostgreSQL reports the error first, so the
 * next request may have to poll.
 */
const refuseAfterError: Handler = async (tx) =>
  tx.query('select 1 / 0').then(
    () => DONE,
    () => REFUSED,
  )

for (const isolation of ['read committed', 'serializable'] as const) {
  for (const [name, handler, { body }, writes] of [
    ['success', succeed, DONE, 1],
    ['business error', refuse, REFUSED, 0],
  ] as const) {
    test(`${isolation}: duplicates on other instances run no handler, and replay a ${name}`, async () => {
      const rig = await openRig(isolation)
      const original = await rig.hold(handler)
      const duplicates = Array.from({ length: 3 }, () => rig.send(succeed))
      await rig.untilWaiting(3)

      const first = await original.finish()
      rig.resume()

      assert.deepEqual([first.body, first.isReplayed], [body, false])
      for (const each of await Promise.all(duplicates))
        assert.deepEqual(each, { ...first, isReplayed: true })
      assert.deepEqual([rig.runs, await rig.countWrites()], [1, writes])
    })
  }

  test(`${isolation}: one waiting duplicate runs if the original throws`, async () => {
    const rig = await openRig(isolation)
    const original = await rig.hold(async () => ({
      ...DONE,
      get isRefused(): never {
        throw new RangeError('crashed')
      },
    }))
    const duplicates = Array.from({ length: 3 }, () => rig.send(refuse))
    await rig.untilWaiting(3)

    await assert.rejects(original.finish(), RangeError)
    rig.resume()

    const responses = await Promise.all(duplicates)
    assert.equal(responses.filter(({ isReplayed }) => !isReplayed).length, 1)
    assert.deepEqual([rig.runs, await rig.countWrites()], [2, 0])
  })

  test(`${isolation}: a duplicate that outwaits the lock timeout is in progress`, async () => {
    const rig = await openRig(isolation)
    const original = await rig.hold(succeed)
    let nowMs = 0
    const clock = { ...nodeClock, monotonicMs: () => (nowMs += 1_000) }

    const duplicate = rig.send(succeed, rig.newInstance({ clock, timers: nodeTimers }))

    await assert.rejects(duplicate, hasCode('HF_IDEMPOTENCY_KEY_IN_PROGRESS'))
    await original.finish()
    assert.equal(rig.runs, 1)
  })

  test(`${isolation}: command-rows-need-key-lock: a compensation waits for the original, and sees its commit`, async () => {
    const rig = await openRig(isolation)
    const original = await rig.hold(succeed)
    const found = rig.cancel()
    await rig.untilWaiting(1)

    await original.finish()
    rig.resume()

    assert.equal(await found, 'committed')
  })

  test(`${isolation}: command-rows-need-key-lock: a command waits for a tombstone that is being written, and does not run`, async () => {
    const rig = await openRig(isolation)
    const [isLocked, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const cancellation = executeTransaction(rig.newInstance(), TIMEOUT_MS, async (tx) => {
      await lockCompensated(tx, claim)
      isLocked.resolve()
      await mayEnd.promise
    })
    await isLocked.promise
    const late = assert.rejects(rig.send(succeed), hasCode('HF_IDEMPOTENCY_KEY_CANCELLED'))
    await rig.untilWaiting(1)

    mayEnd.resolve()
    rig.resume()

    await Promise.all([cancellation, late])
    assert.equal(rig.runs, 0)
  })
}

test('a duplicate on the same instance runs no handler while a business error is not yet stored', async () => {
  const rig = await openRig('read committed')
  const instance = rig.newInstance()
  const original = await rig.hold(refuseAfterError, instance)
  const duplicate = rig.send(succeed, instance)
  await rig.untilWaiting(1)

  const first = await original.finish()
  rig.resume()

  assert.deepEqual([first.body, (await duplicate).body, rig.runs], ['refused', 'refused', 1])
})

test('a duplicate that polls just after a rollback lets the original store its business error', async () => {
  const rig = await openRig('read committed')
  const held = Promise.withResolvers<Transaction>()
  const original = await rig.hold((tx) => (held.resolve(tx), refuse(tx)))
  const duplicate = rig.send(succeed)
  await rig.untilWaiting(1)
  await refuseAfterError(await held.promise)

  rig.poll()
  await rig.untilWaiting(1)
  await original.finish()
  rig.resume()

  assert.deepEqual([(await duplicate).body, rig.runs], ['refused', 1])
})

test('key-wait-is-bounded: a duplicate on the same instance stops waiting, and does not block later ones', async () => {
  const rig = await openRig('read committed')
  const instance = rig.newInstance()
  const original = await rig.hold(succeed, instance)
  const impatient = rig.send(succeed, instance)
  rig.poll()
  await assert.rejects(impatient, hasCode('HF_IDEMPOTENCY_KEY_IN_PROGRESS'))
  const later = rig.send(succeed, instance)

  await original.finish()

  assert.deepEqual([(await later).isReplayed, rig.runs], [true, 1])
})

test('business-error-is-stored: if another instance takes the key before a business error is stored, both get its response', async () => {
  const rig = await openRig('read committed')
  const original = await rig.hold(refuseAfterError)
  rig.resume()

  const winner = await rig.send(succeed)

  assert.deepEqual(await original.finish(), { ...winner, isReplayed: true })
  assert.equal(await rig.countWrites(), 1)
})

test('a tombstone that arrives before a business error is stored stays in place', async () => {
  const rig = await openRig('read committed')
  const original = await rig.hold(refuseAfterError)
  rig.resume()

  assert.equal(await rig.cancel(), 'absent')

  await assert.rejects(original.finish(), hasCode('HF_IDEMPOTENCY_KEY_CANCELLED'))
  await assert.rejects(rig.send(succeed), hasCode('HF_IDEMPOTENCY_KEY_CANCELLED'))
})

test('the primary key rolls a command back if its row was written without the lock', async () => {
  const rig = await openRig('read committed')
  const original = await rig.hold(succeed)
  const { text, params } = insertRecordStatement(claim, { status: 200, body: 'other' })
  await database.query(text, params)
  rig.resume()

  await assert.rejects(original.finish(), { effect: 'none' })

  assert.deepEqual([(await rig.send(succeed)).body, await rig.countWrites()], ['other', 0])
})

test('business-error-is-stored: a business error of a command without a key rolls back its writes', async () => {
  const rig = await openRig('read committed')

  const options = { claim: undefined, timeoutMs: TIMEOUT_MS }
  const { status } = await executeCommand(rig.newInstance(), options, refuse)

  assert.deepEqual([status, await rig.countWrites()], [422, 0])
})

test('business-error-is-stored: a handler that has refused can add no write to the transaction that stores its response', async () => {
  const rig = await openRig('read committed')
  let leftRunning: Promise<unknown> = Promise.resolve()

  await rig.send(async ({ application }) => {
    const writeForever = async (): Promise<never> => {
      for (;;) await application.query(WRITE)
    }
    await application.query(WRITE)
    leftRunning = assert.rejects(writeForever(), hasCode('HF_DB_OUTSIDE_TRANSACTION'))
    application.defer(WRITE)
    return REFUSED
  })

  await leftRunning
  assert.equal(await rig.countWrites(), 0)
})
