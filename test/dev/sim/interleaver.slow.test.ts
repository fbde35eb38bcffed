/**
 * Tests which interleavings of transactions the interleaver allows, against an in-memory
 * PostgreSQL.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { IDLE_US } from '../../../packages/dev/src/sim/database/interleaver.ts'
import { TransactionState } from '../../../packages/dev/src/sim/database/transaction-state.ts'
import { lockKeyStatement } from '../../../src/core/transaction/inbox.ts'
import {
  cents,
  InterleaverFixture,
  query,
  READ,
  script,
  attemptAndCommit,
  write,
} from './interleaver-fixture.ts'

describe('interleaving several connections on one backend', () => {
  const fixture = new InterleaverFixture()
  const { time } = fixture

  const REPEATABLE = 'isolation level repeatable read'

  test('another transaction can commit between a read and the following write', () => {
    const [interleaver, one, other] = [
      fixture.createInterleaver(),
      new TransactionState(),
      new TransactionState(),
    ]
    interleaver.attempt(one, script('begin'))
    assert.equal(cents(interleaver.attempt(one, READ)), 100)

    interleaver.attempt(other, script('begin'))
    interleaver.attempt(other, write(70))
    interleaver.attempt(other, script('commit'))

    assert.equal(cents(interleaver.attempt(one, READ)), 70)
    assert.equal(cents(interleaver.attempt(one, write(50))), 50)
    interleaver.attempt(one, script('commit'))
    assert.equal(cents(interleaver.attempt(other, READ)), 50)
  })

  test('writers-are-suspended-once: a transaction that has written or locked a row holds the backend until it ends', () => {
    for (const first of [write(1), query(`select 1 from account for update`)]) {
      const [interleaver, one, other] = [
        fixture.createInterleaver(),
        new TransactionState(),
        new TransactionState(),
      ]
      interleaver.attempt(one, script('begin'))
      interleaver.attempt(one, first)

      assert.deepEqual(interleaver.attempt(other, READ), { status: 'blocked' })

      interleaver.attempt(one, script('rollback'))
      assert.ok('result' in interleaver.attempt(other, READ))
    }
  })

  test('writers-are-suspended-once: a transaction that yields after a write keeps its generated ID when it resumes', () => {
    const insertEntry = query(`insert into entry default values returning id`)
    const [interleaver, one, other] = [
      fixture.createInterleaver({ shouldYield: true }),
      new TransactionState(),
      new TransactionState(),
    ]
    interleaver.attempt(one, script('begin'))
    const mine = interleaver.attempt(one, insertEntry)
    interleaver.attempt(one, READ)

    const theirs = interleaver.attempt(other, insertEntry)
    interleaver.attempt(other, write(70))

    assert.notDeepEqual(theirs, mine)
    assert.equal(cents(interleaver.attempt(one, write(50))), 50)
    assert.deepEqual(interleaver.attempt(one, query('select min(id) as id from entry')), mine)
    interleaver.attempt(one, script('rollback'))
  })

  test('writers-are-suspended-once: a transaction that did not yield after its write can yield after a later statement', () => {
    let shouldYield = false
    const [interleaver, one, other] = [
      fixture.createInterleaver({ shouldYield: () => shouldYield }),
      new TransactionState(),
      new TransactionState(),
    ]
    interleaver.attempt(one, script('begin'))
    interleaver.attempt(one, query('insert into entry default values'))
    assert.deepEqual(interleaver.attempt(other, write(70)), { status: 'blocked' })
    shouldYield = true

    assert.equal(cents(interleaver.attempt(one, READ)), 100)
    assert.ok(
      'result' in interleaver.attempt(other, script('begin')),
      'BEGIN does not need the backend',
    )
    assert.equal(cents(interleaver.attempt(other, write(70))), 70)
    interleaver.attempt(other, script('commit'))

    assert.equal(cents(interleaver.attempt(one, READ)), 70)
    interleaver.attempt(one, script('rollback'))
  })

  test('random values are not repeated after a transaction is replayed with its original values', () => {
    const randomUuid = query('select gen_random_uuid()::text as cents')
    const [interleaver, one, other] = [
      fixture.createInterleaver({ shouldYield: true }),
      new TransactionState(),
      new TransactionState(),
    ]
    interleaver.attempt(one, script('begin'))
    interleaver.attempt(one, query('insert into entry default values'))
    const first = cents(interleaver.attempt(other, randomUuid))
    interleaver.attempt(one, script('commit'))

    assert.notEqual(cents(interleaver.attempt(other, randomUuid)), first)
  })

  test('writers-are-suspended-once: an idle transaction that has written is preempted, because its client may be waiting for another connection', () => {
    for (const first of [
      write(1),
      query(`select nextval('entry_id_seq')`),
      query(`select pg_advisory_xact_lock(1)`),
      query(`select 1 from account for key share`),
      query(`insert into entry select cents from account`),
    ]) {
      const [interleaver, one, other] = [
        fixture.createInterleaver(),
        new TransactionState(),
        new TransactionState(),
      ]
      interleaver.attempt(one, script('begin'))
      interleaver.attempt(one, first)
      const mine = interleaver.attempt(one, READ)

      time.nowUs += 2 * IDLE_US
      assert.equal(cents(interleaver.attempt(other, READ)), 100, first.text)

      assert.deepEqual(interleaver.attempt(one, READ), mine)
      interleaver.attempt(one, script('rollback'))
    }
  })

  test('a write that follows a comment or is inside a script is neither lost nor repeated', () => {
    for (const first of [
      query('-- pay\nupdate account set cents = 1'),
      query('/* pay */ update account set cents = 1'),
      script('do $$ begin update account set cents = 1; end $$'),
      script('select 1; update account set cents = 1'),
    ]) {
      const [interleaver, one, other] = [
        fixture.createInterleaver({ shouldYield: true }),
        new TransactionState(),
        new TransactionState(),
      ]
      interleaver.attempt(one, script('begin'))
      interleaver.attempt(one, first)
      time.nowUs += 2 * IDLE_US
      interleaver.attempt(other, READ)

      assert.ok('result' in interleaver.attempt(one, script('commit')), first.text)
      assert.equal(cents(interleaver.attempt(other, READ)), 1, first.text)
      interleaver.attempt(other, write(100))
    }
  })

  test('a script that starts with SET runs once, and its setting persists', () => {
    const [interleaver, one, other] = [
      fixture.createInterleaver(),
      new TransactionState(),
      new TransactionState(),
    ]
    const count = query('select count(*)::int as cents from entry')
    const first = cents(interleaver.attempt(one, count))

    interleaver.attempt(one, script("set app.tenant to 'a'; insert into entry default values"))
    interleaver.attempt(other, READ)

    assert.equal(cents(interleaver.attempt(one, count)), Number(first) + 1)
    assert.equal(
      cents(interleaver.attempt(one, query(`select current_setting('app.tenant') as cents`))),
      'a',
    )
  })

  test('a function call in a read-only transaction can be replayed', () => {
    const [interleaver, one, other] = [
      fixture.createInterleaver(),
      new TransactionState(),
      new TransactionState(),
    ]
    interleaver.attempt(
      other,
      script('create function total() returns int language sql as $$ select 1 $$'),
    )
    interleaver.attempt(one, script('begin read only'))
    interleaver.attempt(one, query('select total() as cents'))
    time.nowUs += 2 * IDLE_US
    attemptAndCommit(interleaver, other, query('insert into entry default values'))

    assert.equal(cents(interleaver.attempt(one, query('select total() as cents'))), 1)
    attemptAndCommit(interleaver, one, script('commit'))
    interleaver.attempt(other, script('drop function total'))
  })

  test('an aborted transaction does not block others and stays aborted', () => {
    const [interleaver, one, other] = [
      fixture.createInterleaver(),
      new TransactionState(),
      new TransactionState(),
    ]
    interleaver.attempt(one, script('begin'))
    interleaver.attempt(one, write(1))
    assert.ok('error' in interleaver.attempt(one, query(`insert into account values ('a', 1)`)))

    assert.equal(cents(interleaver.attempt(other, write(70))), 70)

    const rejected = interleaver.attempt(one, READ)
    assert.ok('error' in rejected)
    assert.match(String(rejected.error), /current transaction is aborted/)
    interleaver.attempt(one, script('rollback'))
    assert.equal(cents(interleaver.attempt(one, READ)), 70)
  })

  test('interleavings-are-realistic: while a transaction whose write depends on a read is suspended, others can read but not write', () => {
    const [interleaver, one, other] = [
      fixture.createInterleaver(),
      new TransactionState(),
      new TransactionState(),
    ]
    interleaver.attempt(one, script('begin'))
    interleaver.attempt(one, query(`insert into entry select cents from account`))
    time.nowUs += 2 * IDLE_US
    assert.equal(cents(interleaver.attempt(other, READ)), 100)

    assert.deepEqual(interleaver.attempt(other, write(70)), { status: 'blocked' })

    assert.ok('result' in attemptAndCommit(interleaver, one, script('commit')))
    assert.equal(cents(interleaver.attempt(other, write(70))), 70)
  })

  test('unpreparable-transactions-keep-the-backend: a violated deferred constraint raises no error before COMMIT', () => {
    const [interleaver, one, other] = [
      fixture.createInterleaver({ shouldYield: true }),
      new TransactionState(),
      new TransactionState(),
    ]
    interleaver.attempt(one, script('begin'))
    interleaver.attempt(one, query('insert into seat values (1), (1)'))

    assert.deepEqual(interleaver.attempt(other, READ), { status: 'blocked' })

    interleaver.attempt(one, query('delete from seat'))
    assert.ok('result' in interleaver.attempt(one, script('commit')))
    assert.ok('result' in interleaver.attempt(other, READ))
  })

  test('many transactions that have written and wait for the same row all complete', () => {
    const interleaver = fixture.createInterleaver({ shouldYield: true })
    const steps = [
      script('begin'),
      query('insert into entry default values'),
      query(`update account set cents = cents - 1 where id = 'a'`),
      script('commit'),
    ]
    const connections = Array.from({ length: 25 }, () => ({
      transaction: new TransactionState(),
      done: 0,
    }))
    for (let round = 0; round < 100; round += 1) {
      for (const connection of connections) {
        const step = steps[connection.done]
        if (step === undefined || interleaver.isWaiting(connection.transaction)) continue
        const outcome = interleaver.attempt(connection.transaction, step)
        assert.ok(
          'result' in outcome || ('status' in outcome && outcome.status === 'blocked'),
          step.text,
        )
        if ('result' in outcome) connection.done += 1
      }
    }

    assert.ok(connections.every(({ done }) => done === steps.length))
    assert.equal(cents(interleaver.attempt(new TransactionState(), READ)), 75)
  })

  for (const restriction of [
    'set transaction read only',
    `select set_config('role', 'pg_monitor', true)`,
  ]) {
    test(`resuming a transaction does not rewind a sequence after: ${restriction}`, () => {
      const next = query(`select nextval('entry_id_seq')`)
      const interleaver = fixture.createInterleaver({ shouldYield: true })
      const [reader, other] = [new TransactionState(), new TransactionState()]
      interleaver.attempt(reader, script('begin'))
      interleaver.attempt(reader, query('select pg_advisory_xact_lock(1)'))
      interleaver.attempt(reader, query(restriction))
      const first = interleaver.attempt(other, next)
      assert.ok('result' in first)

      assert.ok('result' in interleaver.attempt(reader, query('select 1')))
      interleaver.attempt(reader, script('commit'))

      assert.notDeepEqual(interleaver.attempt(other, next), first)
    })
  }

  test('a transaction keeps its sequence value and its SKIP LOCKED row after waiting for another transaction', () => {
    const free = query('select id from entry for update skip locked limit 1')
    const [interleaver, holder, one] = [
      fixture.createInterleaver({ shouldYield: true }),
      new TransactionState(),
      new TransactionState(),
    ]
    interleaver.attempt(holder, query('insert into entry default values'))
    interleaver.attempt(holder, script('begin'))
    interleaver.attempt(holder, write(70))
    interleaver.attempt(one, script('begin'))
    const number = interleaver.attempt(one, query(`select nextval('entry_id_seq')`))
    assert.ok('result' in interleaver.attempt(one, free))

    assert.deepEqual(interleaver.attempt(one, write(50)), { status: 'blocked' })
    assert.ok('result' in interleaver.attempt(holder, script('commit')))

    assert.equal(cents(interleaver.attempt(one, write(50))), 50)
    assert.deepEqual(
      interleaver.attempt(one, query(`select currval('entry_id_seq') as nextval`)),
      number,
    )
    interleaver.attempt(one, script('rollback'))
  })

  test('writers-are-suspended-once: a transaction with an advisory lock also holds the backend', () => {
    const [interleaver, one, other] = [
      fixture.createInterleaver(),
      new TransactionState(),
      new TransactionState(),
    ]
    interleaver.attempt(one, script('begin'))
    interleaver.attempt(one, query('select pg_advisory_xact_lock(1)'))

    assert.deepEqual(interleaver.attempt(other, READ), { status: 'blocked' })
    interleaver.attempt(one, script('rollback'))
  })

  test('interleavings-are-realistic: a serializable transaction is not interleaved', () => {
    for (const begin of [
      'begin isolation level serializable',
      'begin; set transaction isolation level serializable',
    ]) {
      const [interleaver, one, other] = [
        fixture.createInterleaver(),
        new TransactionState(),
        new TransactionState(),
      ]
      for (const part of begin.split('; ')) interleaver.attempt(one, script(part))
      interleaver.attempt(one, READ)

      assert.deepEqual(interleaver.attempt(other, READ), { status: 'blocked' })
      interleaver.attempt(one, script('rollback'))
    }
  })

  test('interleavings-are-realistic: a REPEATABLE READ transaction reads its snapshot and cannot update a row that another has changed', () => {
    for (const begin of [`begin ${REPEATABLE}`, `begin; set transaction ${REPEATABLE}`]) {
      const [interleaver, one, other] = [
        fixture.createInterleaver(),
        new TransactionState(),
        new TransactionState(),
      ]
      interleaver.attempt(other, write(100))
      for (const part of begin.split('; ')) interleaver.attempt(one, script(part))
      assert.equal(cents(interleaver.attempt(one, READ)), 100)

      assert.equal(cents(interleaver.attempt(other, write(70))), 70)

      assert.equal(cents(interleaver.attempt(one, READ)), 100)
      const rejected = interleaver.attempt(one, write(50))
      assert.ok('error' in rejected)
      assert.match(String(rejected.error), /could not serialize access due to concurrent update/)
      interleaver.attempt(one, script('rollback'))
      assert.equal(cents(interleaver.attempt(other, READ)), 70)
      assert.deepEqual(fixture.preparedTransactions, [], 'no prepared transaction is left behind')
    }
  })

  test('an inbox claim is replayed, and the connection is lost if another transaction has claimed the key', () => {
    const claim = query(`insert into hf.inbox values ('k') on conflict do nothing`)
    const [interleaver, one, other] = [
      fixture.createInterleaver(),
      new TransactionState(),
      new TransactionState(),
    ]
    interleaver.attempt(one, script('begin'))
    interleaver.attempt(one, claim)
    interleaver.attempt(other, READ)
    assert.ok('result' in interleaver.attempt(one, READ), 'the key is still unclaimed')

    interleaver.attempt(other, claim)

    assert.deepEqual(interleaver.attempt(one, write(1)), { status: 'lost' })
  })

  test("a key's lock does not keep a transaction from being suspended, also after a function call", () => {
    const [interleaver, one, other] = [
      fixture.createInterleaver(),
      new TransactionState(),
      new TransactionState(),
    ]
    const { text, params } = lockKeyStatement({ scope: 's', id: 'k' })
    interleaver.attempt(
      other,
      script('create function fee() returns int language sql as $$ select 1 $$'),
    )
    interleaver.attempt(one, script('begin'))
    interleaver.attempt(one, { text, params })
    interleaver.attempt(one, query('select fee()'))

    assert.equal(cents(interleaver.attempt(other, write(70))), 70)
    assert.equal(cents(interleaver.attempt(one, READ)), 70)
    interleaver.attempt(one, script('rollback'))
    interleaver.attempt(other, script('drop function fee'))
  })
})
