/**
 * The catalog's dual write (C2) and racing consumers (C3), with `connect` and `startWorker` in place of services.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { describe, test, type TestContext } from 'node:test'
import { eventually } from '../../../support/eventually.ts'
import { orders, RECORD, recording } from './orders.ts'
import { openApplication } from './rig.ts'

/** Places two orders, of which the first rolls back after it has emitted. */
async function placeOrders(t: TestContext, isProtected: boolean) {
  const app = await openApplication(t)
  await app.start({ subscriptions: [recording('warehouse')] })
  for (const n of [1, 2])
    await app.transact(n === 1 ? 'rollback' : 'commit', async (tx) => {
      await tx.query(RECORD, ['shop', `placed ${n}`])
      await (isProtected ? app.web.in(tx) : app.web).emit(orders.placed, { id: 'a', n })
    })
  await app.waitUntilEmpty()
  return { ordered: await app.seen('shop'), packed: await app.seen('warehouse') }
}

/** Resolves when a second worker has received the event that a suspended worker is handling. */
async function race(t: TestContext, writesWith: 'tx' | 'pool') {
  const app = await openApplication(t)
  const program = new URL('pausing-worker.ts', import.meta.url).pathname
  const first = spawn(process.execPath, ['--conditions=holdfast-src', program, writesWith], {
    env: { ...process.env, ...app.environment },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  app.defer(async () => first.kill('SIGKILL'))
  await Promise.race([once(first.stdout, 'data'), once(first, 'exit')])
  await app.start({ subscriptions: [recording('billing')] })
  const blocked = `select count(*)::int from pg_stat_activity
    where datname = current_database() and wait_event = 'transactionid' and query like '%inbox%'`
  await eventually(async () => assert.deepEqual(await app.column(blocked), [1]))
  return { app, first }
}

describe('the catalog through the library', { concurrency: true }, () => {
  test('an emit beside the transaction announces an order that does not exist', async (t) => {
    assert.deepEqual(await placeOrders(t, false), {
      ordered: ['placed 2'],
      packed: ['placed 1', 'placed 2'],
    })
  })

  test('an emit in the transaction announces exactly the orders that exist', async (t) => {
    assert.deepEqual(await placeOrders(t, true), { ordered: ['placed 2'], packed: ['placed 2'] })
  })

  test('racing workers apply an event twice if the first writes outside `tx`', async (t) => {
    const { app, first } = await race(t, 'pool')
    first.kill('SIGKILL')
    await app.waitUntilEmpty()
    assert.deepEqual(await app.seen('billing'), ['placed 1', 'placed 1'])
  })

  test('racing workers apply an event once if both write with `tx`', async (t) => {
    const { app, first } = await race(t, 'tx')
    first.kill('SIGCONT')
    await app.waitUntilEmpty()
    assert.deepEqual(await app.seen('billing'), ['placed 1'])
  })
})
