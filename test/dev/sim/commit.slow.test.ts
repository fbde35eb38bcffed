/**
 * Tests that COMMIT takes time. Writes are invisible until it completes, so two statements that
 * each check and write can race.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { chooseErrorQuery } from '../../../packages/dev/src/sim/database/statement-faults.ts'
import { TransactionState } from '../../../packages/dev/src/sim/database/transaction-state.ts'
import { Faults } from '../../../packages/dev/src/sim/kernel/faults/fault.ts'
import { cents, InterleaverFixture, query, READ, script } from './interleaver-fixture.ts'

/** A fault injector that injects at every opportunity. */
class AllFaults extends Faults {
  constructor() {
    super({ seed: 1, allowed: [], only: undefined, onInject: () => undefined })
  }
  override maybeInject(): boolean {
    return true
  }
}

describe('a COMMIT', () => {
  const fixture = new InterleaverFixture()

  test('commits-can-overlap: two conditional inserts both succeed, because neither sees the other until COMMIT completes', () => {
    const seats = query('select count(*)::int as cents from guest')
    const book = query('insert into guest select 1 where not exists (select from guest)')
    const [interleaver, one, other] = [
      fixture.createInterleaver(),
      new TransactionState(),
      new TransactionState(),
    ]
    interleaver.attempt(one, script('begin'))
    interleaver.attempt(one, book)
    assert.deepEqual(
      interleaver.attempt(other, book),
      { status: 'blocked' },
      'the first transaction may still continue',
    )

    assert.deepEqual(interleaver.attempt(one, script('commit')), { status: 'committing' })
    assert.equal(cents(interleaver.attempt(new TransactionState(), seats)), 0)
    assert.deepEqual(
      interleaver.attempt(other, book),
      { status: 'committing' },
      'a single statement is an implicit transaction',
    )
    assert.ok('result' in interleaver.attempt(one, script('commit')))

    assert.equal(cents(interleaver.attempt(new TransactionState(), seats)), 1)
    const booked = interleaver.attempt(other, book)
    assert.ok('result' in booked && booked.result.rowCount === 1)
    assert.equal(cents(interleaver.attempt(new TransactionState(), seats)), 2)
  })

  test('ROLLBACK succeeds after a conflicting write by another transaction, whereas COMMIT reports a deadlock', () => {
    const raise = query('update account set cents = cents + 1 where cents > 0 returning id')
    for (const [end, left] of [
      ['rollback', 100],
      ['commit', 'deadlock'],
    ] as const) {
      const [interleaver, one, other] = [
        fixture.createInterleaver({ shouldYield: true }),
        new TransactionState(),
        new TransactionState(),
      ]
      interleaver.attempt(one, script('begin'))
      interleaver.attempt(one, raise)
      interleaver.attempt(other, query(`insert into account values ('b', 5)`))

      const outcome = interleaver.attemptOrDeadlock(one, script(end))

      if (left === 100) assert.ok('result' in outcome)
      else assert.match('error' in outcome ? String(outcome.error) : '', /deadlock detected/)
      assert.equal(one.state, 'none', 'the transaction has ended')
      assert.equal(cents(interleaver.attempt(one, READ)), 100)
      interleaver.attempt(one, query(`delete from account where id = 'b'`))
    }
  })

  test('LOCK TABLE waits for a committing transaction without blocking it', () => {
    const take = query('update account set cents = cents - (select 60)')
    const [interleaver, one, other] = [
      fixture.createInterleaver(),
      new TransactionState(),
      new TransactionState(),
    ]
    assert.deepEqual(interleaver.attempt(one, take), { status: 'committing' })
    interleaver.attempt(other, script('begin'))

    assert.deepEqual(interleaver.attempt(other, query('lock table account')), { status: 'blocked' })
    assert.ok('result' in interleaver.attempt(one, take))

    assert.ok('result' in interleaver.attempt(other, query('lock table account')))
    assert.equal(cents(interleaver.attempt(other, READ)), 40)
    interleaver.attempt(other, script('rollback'))
  })

  test('a trigger that reads affects only writes to its own table', () => {
    const [interleaver, one, other] = [
      fixture.createInterleaver(),
      new TransactionState(),
      new TransactionState(),
    ]
    for (const text of [
      `create function counted() returns trigger language plpgsql as $$
         begin perform count(*) from guest; return new; end $$`,
      'create trigger counted before insert on guest for each row execute function counted()',
    ])
      interleaver.attempt(one, script(text))

    const seat = query('insert into guest values (1)')
    const seated = interleaver.attempt(one, seat)
    const booked = interleaver.attempt(other, query('insert into entry default values'))
    interleaver.attempt(one, seat)
    for (const text of [
      'create function next_no() returns int language sql as $$ select count(*)::int from guest $$',
      'create table invoice (no int default next_no(), customer text)',
      'create view bill as select customer from invoice',
    ])
      interleaver.attempt(one, script(text))
    const billed = query(`insert into bill values ('a')`)
    const numbered = interleaver.attempt(one, billed)
    interleaver.attempt(one, billed)
    interleaver.attempt(
      one,
      script('drop table invoice cascade; drop function next_no, counted cascade'),
    )

    assert.deepEqual(seated, { status: 'committing' })
    assert.ok('result' in booked)
    assert.deepEqual(
      numbered,
      { status: 'committing' },
      'a column default behind a view also counts as a read',
    )
  })

  test('a SERIALIZABLE commit can fail, which ends its transaction', () => {
    const options = { faults: new AllFaults(), seed: 1, server: 'bank', ordinal: 1 }
    const failingCommit = chooseErrorQuery(script('commit'), { ...options, isSerializable: true })
    const [interleaver, one] = [fixture.createInterleaver(), new TransactionState()]
    interleaver.attempt(one, script('begin isolation level serializable'))
    interleaver.attempt(one, query('update account set cents = 1'))

    assert.ok(failingCommit)
    const outcome = interleaver.attempt(one, failingCommit)

    assert.ok('error' in outcome)
    assert.match(String(outcome.error), /could not serialize access/)
    assert.equal(cents(interleaver.attempt(one, READ)), 100)
    assert.equal(
      chooseErrorQuery(script('commit'), { ...options, isSerializable: false }),
      undefined,
    )
  })

  test('commits-can-overlap: a committing transaction holds its locks until the commit completes', () => {
    const take = query(`update account set cents = cents - (select 60) where cents >= 60`)
    const [interleaver, one, other] = [
      fixture.createInterleaver(),
      new TransactionState(),
      new TransactionState(),
    ]
    assert.deepEqual(interleaver.attempt(one, take), { status: 'committing' })

    assert.deepEqual(interleaver.attempt(other, take), { status: 'blocked' })
    assert.ok(interleaver.isWaiting(other))
    assert.ok('result' in interleaver.attempt(one, take))

    assert.deepEqual(interleaver.attempt(other, take), { status: 'committing' })
    const taken = interleaver.attempt(other, take)
    assert.ok('result' in taken && taken.result.rowCount === 0)
    assert.equal(cents(interleaver.attempt(other, READ)), 40)
  })
})
