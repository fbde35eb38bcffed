/**
 * COMMIT takes time. Until it is done nobody sees what was written: there two meet that each decide and write in
 * one statement.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { chooseErrorQuery } from '../../packages/dev/src/sim/database/statement-faults.ts'
import { TransactionState } from '../../packages/dev/src/sim/database/transaction-state.ts'
import { Faults } from '../../packages/dev/src/sim/faults/fault.ts'
import { cents, Ground, query, READ, script } from './ground.ts'

/** Each of them happens. */
class AllFaults extends Faults {
  constructor() {
    super({ seed: 1, allowed: [], only: undefined, onInject: () => undefined })
  }
  override maybeInject(): boolean {
    return true
  }
}

describe('a COMMIT', () => {
  const ground = new Ground()

  test('E5: two that each write unless the other did both write, as their COMMIT takes time', () => {
    const seats = query('select count(*)::int as cents from guest')
    const book = query('insert into guest select 1 where not exists (select from guest)')
    const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
    shared.attempt(one, script('begin'))
    shared.attempt(one, book)
    assert.deepEqual(shared.attempt(other, book), { status: 'blocked' }, 'he may go on')

    assert.deepEqual(shared.attempt(one, script('commit')), { status: 'committing' })
    assert.equal(cents(shared.attempt(new TransactionState(), seats)), 0)
    assert.deepEqual(shared.attempt(other, book), { status: 'committing' }, 'one statement is a transaction')
    assert.ok('result' in shared.attempt(one, script('commit')))

    assert.equal(cents(shared.attempt(new TransactionState(), seats)), 1)
    const booked = shared.attempt(other, book)
    assert.ok('result' in booked && booked.result.rowCount === 1)
    assert.equal(cents(shared.attempt(new TransactionState(), seats)), 2)
  })

  test('whoever has written and gives up has given up, whatever others have done meanwhile', () => {
    const raise = query('update account set cents = cents + 1 where cents > 0 returning id')
    for (const [end, left] of [
      ['rollback', 100],
      ['commit', 'deadlock'],
    ] as const) {
      const [shared, one, other] = [ground.engine({ shouldYield: true }), new TransactionState(), new TransactionState()]
      shared.attempt(one, script('begin'))
      shared.attempt(one, raise)
      shared.attempt(other, query(`insert into account values ('b', 5)`))

      const outcome = shared.attemptOrDeadlock(one, script(end))

      if (left === 100) assert.ok('result' in outcome)
      else assert.match('error' in outcome ? String(outcome.error) : '', /deadlock detected/)
      assert.equal(one.state, 'none', 'nothing is open')
      assert.equal(cents(shared.attempt(one, READ)), 100)
      shared.attempt(one, query(`delete from account where id = 'b'`))
    }
  })

  test('whoever locks a table waits for those who commit, and keeps nobody out whom he needs', () => {
    const take = query('update account set cents = cents - (select 60)')
    const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
    assert.deepEqual(shared.attempt(one, take), { status: 'committing' })
    shared.attempt(other, script('begin'))

    assert.deepEqual(shared.attempt(other, query('lock table account')), { status: 'blocked' })
    assert.ok('result' in shared.attempt(one, take))

    assert.ok('result' in shared.attempt(other, query('lock table account')))
    assert.equal(cents(shared.attempt(other, READ)), 40)
    shared.attempt(other, script('rollback'))
  })

  test('a trigger that reads concerns the tables behind which it stands, and no other', () => {
    const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
    for (const text of [
      `create function counted() returns trigger language plpgsql as $$
         begin perform count(*) from guest; return new; end $$`,
      'create trigger counted before insert on guest for each row execute function counted()',
    ])
      shared.attempt(one, script(text))

    const seat = query('insert into guest values (1)')
    const seated = shared.attempt(one, seat)
    const booked = shared.attempt(other, query('insert into entry default values'))
    shared.attempt(one, seat)
    for (const text of [
      'create function next_no() returns int language sql as $$ select count(*)::int from guest $$',
      'create table invoice (no int default next_no(), customer text)',
      'create view bill as select customer from invoice',
    ])
      shared.attempt(one, script(text))
    const billed = query(`insert into bill values ('a')`)
    const numbered = shared.attempt(one, billed)
    shared.attempt(one, billed)
    shared.attempt(
      one,
      script('drop table invoice cascade; drop function next_no, counted cascade'),
    )

    assert.deepEqual(seated, { status: 'committing' })
    assert.ok('result' in booked)
    assert.deepEqual(numbered, { status: 'committing' }, 'a default behind a view reads, too')
  })

  test('one that is SERIALIZABLE may be refused, and its transaction is over', () => {
    const nth = { faults: new AllFaults(), seed: 1, server: 'bank', ordinal: 1 }
    const refused = chooseErrorQuery(script('commit'), { ...nth, isSerializable: true })
    const [shared, one] = [ground.engine(), new TransactionState()]
    shared.attempt(one, script('begin isolation level serializable'))
    shared.attempt(one, query('update account set cents = 1'))

    assert.ok(refused)
    const outcome = shared.attempt(one, refused)

    assert.ok('error' in outcome)
    assert.match(String(outcome.error), /could not serialize access/)
    assert.equal(cents(shared.attempt(one, READ)), 100)
    assert.equal(chooseErrorQuery(script('commit'), { ...nth, isSerializable: false }), undefined)
  })

  test('E5: what a COMMIT that takes time has locked stays locked until it is done', () => {
    const take = query(`update account set cents = cents - (select 60) where cents >= 60`)
    const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
    assert.deepEqual(shared.attempt(one, take), { status: 'committing' })

    assert.deepEqual(shared.attempt(other, take), { status: 'blocked' })
    assert.ok(shared.isWaiting(other))
    assert.ok('result' in shared.attempt(one, take))

    assert.deepEqual(shared.attempt(other, take), { status: 'committing' })
    const taken = shared.attempt(other, take)
    assert.ok('result' in taken && taken.result.rowCount === 0)
    assert.equal(cents(shared.attempt(other, READ)), 40)
  })
})
