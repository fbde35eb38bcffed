/**
 * Tests that settings and advisory locks belong to one simulated connection, although all
 * connections share one PostgreSQL session.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { IDLE_US } from '../../../packages/dev/src/sim/database/interleaver.ts'
import { TransactionState } from '../../../packages/dev/src/sim/database/transaction-state.ts'
import { cents, InterleaverFixture, query, script, write } from './interleaver-fixture.ts'

describe('session state on a shared backend', () => {
  const fixture = new InterleaverFixture()
  const { time } = fixture

  test('settings-stay-in-their-session: a setting persists on its own connection and is invisible to others', () => {
    const tenant = query(`select coalesce(current_setting('app.tenant', true), '') as cents`)
    const [interleaver, one, other] = [
      fixture.createInterleaver({ shouldYield: true }),
      new TransactionState(),
      new TransactionState(),
    ]
    interleaver.attempt(one, script(`set app.tenant = 'one'`))
    interleaver.attempt(other, script('begin'))
    interleaver.attempt(other, query(`select set_config('app.tenant', 'other', false)`))
    interleaver.attempt(other, write(70))

    assert.equal(cents(interleaver.attempt(one, tenant)), 'one')
    assert.equal(cents(interleaver.attempt(other, tenant)), 'other')
    time.nowUs += 2 * IDLE_US
    assert.equal(cents(interleaver.attempt(new TransactionState(), tenant)), '')

    interleaver.attempt(other, script('commit'))
    assert.equal(cents(interleaver.attempt(one, tenant)), 'one')
    assert.equal(cents(interleaver.attempt(other, tenant)), 'other')
    interleaver.attempt(other, script(`begin`))
    interleaver.attempt(other, script(`set app.tenant = 'undone'`))
    interleaver.attempt(other, script(`rollback`))
    assert.equal(cents(interleaver.attempt(other, tenant)), 'other')
    interleaver.end(other)
    assert.equal(cents(interleaver.attempt(new TransactionState(), tenant)), '')
  })

  test('session-locks-are-exclusive: an advisory lock excludes other connections until it is released', () => {
    for (const key of ['-7', '3, -4']) {
      const tryLock = query(`select pg_try_advisory_lock(${key}) as cents`)
      const lock = query(`select pg_advisory_lock(${key}) is null as cents`)
      const [interleaver, one, other] = [
        fixture.createInterleaver(),
        new TransactionState(),
        new TransactionState(),
      ]
      assert.equal(cents(interleaver.attempt(one, tryLock)), true)

      assert.equal(cents(interleaver.attempt(other, tryLock)), false)
      assert.deepEqual(interleaver.attempt(other, lock), { status: 'blocked' })
      assert.ok(interleaver.isWaiting(other))

      interleaver.attempt(one, query(`select pg_advisory_unlock(${key})`))
      assert.ok(!interleaver.isWaiting(other))
      assert.equal(cents(interleaver.attempt(other, lock)), false)
      assert.equal(cents(interleaver.attempt(one, tryLock)), false)
      interleaver.end(other)
      assert.equal(cents(interleaver.attempt(one, tryLock)), true)
      interleaver.end(one)
    }
  })
})
