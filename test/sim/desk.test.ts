/**
 * What a session sets and locks is its own, though all of them share one session of PostgreSQL.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { IDLE_US } from '../../packages/dev/src/sim/database/interleaver.ts'
import { TransactionState } from '../../packages/dev/src/sim/database/transaction-state.ts'
import { cents, Ground, query, script, write } from './ground.ts'

describe('one session of PostgreSQL for all', () => {
  const ground = new Ground()
  const { time } = ground

  test('W1: what one session has set no other sees, and each finds it again', () => {
    const tenant = query(`select coalesce(current_setting('app.tenant', true), '') as cents`)
    const [shared, one, other] = [ground.engine({ shouldYield: true }), new TransactionState(), new TransactionState()]
    shared.attempt(one, script(`set app.tenant = 'one'`))
    shared.attempt(other, script('begin'))
    shared.attempt(other, query(`select set_config('app.tenant', 'other', false)`))
    shared.attempt(other, write(70))

    assert.equal(cents(shared.attempt(one, tenant)), 'one')
    assert.equal(cents(shared.attempt(other, tenant)), 'other')
    time.nowUs += 2 * IDLE_US
    assert.equal(cents(shared.attempt(new TransactionState(), tenant)), '')

    shared.attempt(other, script('commit'))
    assert.equal(cents(shared.attempt(one, tenant)), 'one')
    assert.equal(cents(shared.attempt(other, tenant)), 'other')
    shared.attempt(other, script(`begin`))
    shared.attempt(other, script(`set app.tenant = 'undone'`))
    shared.attempt(other, script(`rollback`))
    assert.equal(cents(shared.attempt(other, tenant)), 'other')
    shared.end(other)
    assert.equal(cents(shared.attempt(new TransactionState(), tenant)), '')
  })

  test('W2: what one session has locked no other can lock, until it is given back', () => {
    for (const key of ['-7', '3, -4']) {
      const tries = query(`select pg_try_advisory_lock(${key}) as cents`)
      const waits = query(`select pg_advisory_lock(${key}) is null as cents`)
      const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
      assert.equal(cents(shared.attempt(one, tries)), true)

      assert.equal(cents(shared.attempt(other, tries)), false)
      assert.deepEqual(shared.attempt(other, waits), { status: 'blocked' })
      assert.ok(shared.isWaiting(other))

      shared.attempt(one, query(`select pg_advisory_unlock(${key})`))
      assert.ok(!shared.isWaiting(other))
      assert.equal(cents(shared.attempt(other, waits)), false)
      assert.equal(cents(shared.attempt(one, tries)), false)
      shared.end(other)
      assert.equal(cents(shared.attempt(one, tries)), true)
      shared.end(one)
    }
  })
})
