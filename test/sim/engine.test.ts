/**
 * Which interleavings the engine makes, and which it refuses: on a real PostgreSQL in memory.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { IDLE_US } from '../../packages/dev/src/sim/database/interleaver.ts'
import { TransactionState } from '../../packages/dev/src/sim/database/transaction-state.ts'
import { cents, Ground, query, READ, script, settled, write } from './ground.ts'

describe('one engine for several sessions', () => {
  const ground = new Ground()
  const { time } = ground

  const REPEATABLE = 'isolation level repeatable read'

  test('between a read and the write that follows, another transaction may commit', () => {
    const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
    shared.attempt(one, script('begin'))
    assert.equal(cents(shared.attempt(one, READ)), 100)

    shared.attempt(other, script('begin'))
    shared.attempt(other, write(70))
    shared.attempt(other, script('commit'))

    assert.equal(cents(shared.attempt(one, READ)), 70)
    assert.equal(cents(shared.attempt(one, write(50))), 50)
    shared.attempt(one, script('commit'))
    assert.equal(cents(shared.attempt(other, READ)), 50)
  })

  test('E1: who has written, or locked a row, keeps the engine until the end', () => {
    for (const first of [write(1), query(`select 1 from account for update`)]) {
      const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
      shared.attempt(one, script('begin'))
      shared.attempt(one, first)

      assert.deepEqual(shared.attempt(other, READ), { status: 'blocked' })

      shared.attempt(one, script('rollback'))
      assert.ok('result' in shared.attempt(other, READ))
    }
  })

  test('E1: one that is generous makes room after it has written, and has the same number afterwards', () => {
    const book = query(`insert into entry default values returning id`)
    const [shared, one, other] = [ground.engine({ shouldYield: true }), new TransactionState(), new TransactionState()]
    shared.attempt(one, script('begin'))
    const mine = shared.attempt(one, book)
    shared.attempt(one, READ)

    const theirs = shared.attempt(other, book)
    shared.attempt(other, write(70))

    assert.notDeepEqual(theirs, mine)
    assert.equal(cents(shared.attempt(one, write(50))), 50)
    assert.deepEqual(shared.attempt(one, query('select min(id) as id from entry')), mine)
    shared.attempt(one, script('rollback'))
  })

  test('E1: one that is generous later makes room behind a later statement', () => {
    let shouldYield = false
    const [shared, one, other] = [
      ground.engine({ shouldYield: () => shouldYield }),
      new TransactionState(),
      new TransactionState(),
    ]
    shared.attempt(one, script('begin'))
    shared.attempt(one, query('insert into entry default values'))
    assert.deepEqual(shared.attempt(other, write(70)), { status: 'blocked' })
    shouldYield = true

    assert.equal(cents(shared.attempt(one, READ)), 100)
    assert.ok('result' in shared.attempt(other, script('begin')), 'which asks for no room')
    assert.equal(cents(shared.attempt(other, write(70))), 70)
    shared.attempt(other, script('commit'))

    assert.equal(cents(shared.attempt(one, READ)), 70)
    shared.attempt(one, script('rollback'))
  })

  test('chance gives nothing twice, though a transaction is put back and has the same once more', () => {
    const draw = query('select gen_random_uuid()::text as cents')
    const [shared, one, other] = [ground.engine({ shouldYield: true }), new TransactionState(), new TransactionState()]
    shared.attempt(one, script('begin'))
    shared.attempt(one, query('insert into entry default values'))
    const first = cents(shared.attempt(other, draw))
    shared.attempt(one, script('commit'))

    assert.notEqual(cents(shared.attempt(other, draw)), first)
  })

  test('E1: who has written and is idle makes room: his client may be waiting for the others', () => {
    for (const first of [
      write(1),
      query(`select nextval('entry_id_seq')`),
      query(`select pg_advisory_xact_lock(1)`),
      query(`select 1 from account for key share`),
      query(`insert into entry select cents from account`),
    ]) {
      const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
      shared.attempt(one, script('begin'))
      shared.attempt(one, first)
      const mine = shared.attempt(one, READ)

      time.nowUs += 2 * IDLE_US
      assert.equal(cents(shared.attempt(other, READ)), 100, first.text)

      assert.deepEqual(shared.attempt(one, READ), mine)
      shared.attempt(one, script('rollback'))
    }
  })

  test('whatever a text does that begins otherwise, nothing of it is forgotten or done twice', () => {
    for (const first of [
      query('-- pay\nupdate account set cents = 1'),
      query('/* pay */ update account set cents = 1'),
      script('do $$ begin update account set cents = 1; end $$'),
      script('select 1; update account set cents = 1'),
    ]) {
      const [shared, one, other] = [ground.engine({ shouldYield: true }), new TransactionState(), new TransactionState()]
      shared.attempt(one, script('begin'))
      shared.attempt(one, first)
      time.nowUs += 2 * IDLE_US
      shared.attempt(other, READ)

      assert.ok('result' in shared.attempt(one, script('commit')), first.text)
      assert.equal(cents(shared.attempt(other, READ)), 1, first.text)
      shared.attempt(other, write(100))
    }
  })

  test('a script that sets something and goes on is done once, and what it set stays', () => {
    const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
    const count = query('select count(*)::int as cents from entry')
    const first = cents(shared.attempt(one, count))

    shared.attempt(one, script("set app.tenant to 'a'; insert into entry default values"))
    shared.attempt(other, READ)

    assert.equal(cents(shared.attempt(one, count)), Number(first) + 1)
    assert.equal(
      cents(shared.attempt(one, query(`select current_setting('app.tenant') as cents`))),
      'a',
    )
  })

  test('a query that calls a function can be put back in a transaction that only reads', () => {
    const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
    shared.attempt(
      other,
      script('create function total() returns int language sql as $$ select 1 $$'),
    )
    shared.attempt(one, script('begin read only'))
    shared.attempt(one, query('select total() as cents'))
    time.nowUs += 2 * IDLE_US
    settled(shared, other, query('insert into entry default values'))

    assert.equal(cents(shared.attempt(one, query('select total() as cents'))), 1)
    settled(shared, one, script('commit'))
    shared.attempt(other, script('drop function total'))
  })

  test("a transaction that has failed is in nobody's way, and stays failed", () => {
    const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
    shared.attempt(one, script('begin'))
    shared.attempt(one, write(1))
    assert.ok('error' in shared.attempt(one, query(`insert into account values ('a', 1)`)))

    assert.equal(cents(shared.attempt(other, write(70))), 70)

    const refused = shared.attempt(one, READ)
    assert.ok('error' in refused)
    assert.match(String(refused.error), /current transaction is aborted/)
    shared.attempt(one, script('rollback'))
    assert.equal(cents(shared.attempt(one, READ)), 70)
  })

  test('E2: until somebody is back who has written what he read, others read and do not write', () => {
    const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
    shared.attempt(one, script('begin'))
    shared.attempt(one, query(`insert into entry select cents from account`))
    time.nowUs += 2 * IDLE_US
    assert.equal(cents(shared.attempt(other, READ)), 100)

    assert.deepEqual(shared.attempt(other, write(70)), { status: 'blocked' })

    assert.ok('result' in settled(shared, one, script('commit')))
    assert.equal(cents(shared.attempt(other, write(70))), 70)
  })

  test('E4: a deferred constraint that does not hold yet is no error before COMMIT', () => {
    const [shared, one, other] = [ground.engine({ shouldYield: true }), new TransactionState(), new TransactionState()]
    shared.attempt(one, script('begin'))
    shared.attempt(one, query('insert into seat values (1), (1)'))

    assert.deepEqual(shared.attempt(other, READ), { status: 'blocked' })

    shared.attempt(one, query('delete from seat'))
    assert.ok('result' in shared.attempt(one, script('commit')))
    assert.ok('result' in shared.attempt(other, READ))
  })

  test('however many have written and wait for one row, each gets it in the end', () => {
    const shared = ground.engine({ shouldYield: true })
    const steps = [
      script('begin'),
      query('insert into entry default values'),
      query(`update account set cents = cents - 1 where id = 'a'`),
      script('commit'),
    ]
    const people = Array.from({ length: 25 }, () => ({ turn: new TransactionState(), done: 0 }))
    for (let round = 0; round < 100; round += 1) {
      for (const person of people) {
        const step = steps[person.done]
        if (step === undefined || shared.isWaiting(person.turn)) continue
        const outcome = shared.attempt(person.turn, step)
        assert.ok('result' in outcome || ('status' in outcome && outcome.status === 'blocked'), step.text)
        if ('result' in outcome) person.done += 1
      }
    }

    assert.ok(people.every(({ done }) => done === steps.length))
    assert.equal(cents(shared.attempt(new TransactionState(), READ)), 75)
  })

  test('who has taken a number, and the first free row, still has them after he waited for another', () => {
    const free = query('select id from entry for update skip locked limit 1')
    const [shared, holder, one] = [ground.engine({ shouldYield: true }), new TransactionState(), new TransactionState()]
    shared.attempt(holder, query('insert into entry default values'))
    shared.attempt(holder, script('begin'))
    shared.attempt(holder, write(70))
    shared.attempt(one, script('begin'))
    const number = shared.attempt(one, query(`select nextval('entry_id_seq')`))
    assert.ok('result' in shared.attempt(one, free))

    assert.deepEqual(shared.attempt(one, write(50)), { status: 'blocked' })
    assert.ok('result' in shared.attempt(holder, script('commit')))

    assert.equal(cents(shared.attempt(one, write(50))), 50)
    assert.deepEqual(
      shared.attempt(one, query(`select currval('entry_id_seq') as nextval`)),
      number,
    )
    shared.attempt(one, script('rollback'))
  })

  test('E1: an advisory lock keeps the engine, too', () => {
    const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
    shared.attempt(one, script('begin'))
    shared.attempt(one, query('select pg_advisory_xact_lock(1)'))

    assert.deepEqual(shared.attempt(other, READ), { status: 'blocked' })
    shared.attempt(one, script('rollback'))
  })

  test('E2: a serializable transaction is not interleaved', () => {
    for (const begin of [
      'begin isolation level serializable',
      'begin; set transaction isolation level serializable',
    ]) {
      const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
      for (const part of begin.split('; ')) shared.attempt(one, script(part))
      shared.attempt(one, READ)

      assert.deepEqual(shared.attempt(other, READ), { status: 'blocked' })
      shared.attempt(one, script('rollback'))
    }
  })

  test('E2: at REPEATABLE READ a transaction sees the past, and may not change what others have changed', () => {
    for (const begin of [`begin ${REPEATABLE}`, `begin; set transaction ${REPEATABLE}`]) {
      const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
      shared.attempt(other, write(100))
      for (const part of begin.split('; ')) shared.attempt(one, script(part))
      assert.equal(cents(shared.attempt(one, READ)), 100)

      assert.equal(cents(shared.attempt(other, write(70))), 70)

      assert.equal(cents(shared.attempt(one, READ)), 100)
      const refused = shared.attempt(one, write(50))
      assert.ok('error' in refused)
      assert.match(String(refused.error), /could not serialize access due to concurrent update/)
      shared.attempt(one, script('rollback'))
      assert.equal(cents(shared.attempt(other, READ)), 70)
      assert.deepEqual(ground.kept, [], 'nothing is kept for nobody')
    }
  })

  test('a claim is put back; if another has the key meanwhile, the session is lost', () => {
    const claim = query(`insert into hf.inbox values ('k') on conflict do nothing`)
    const [shared, one, other] = [ground.engine(), new TransactionState(), new TransactionState()]
    shared.attempt(one, script('begin'))
    shared.attempt(one, claim)
    shared.attempt(other, READ)
    assert.ok('result' in shared.attempt(one, READ), 'nobody took the key')

    shared.attempt(other, claim)

    assert.deepEqual(shared.attempt(one, write(1)), { status: 'lost' })
  })
})
