/**
 * Tests that the simulator's database returns the same values as `pg` and that its snapshots are
 * exact.
 *
 * Time is mocked because PostgreSQL reads the clock, and its timers would otherwise outlive the
 * test.
 */
import assert from 'node:assert/strict'
import { before, mock, suite, test } from 'node:test'
import { openPgliteMemory, type PgliteMemory } from './in-memory.ts'

suite('PGlite in memory', () => {
  let database: PgliteMemory

  before(async () => {
    mock.timers.enable({ apis: ['Date', 'setTimeout'], now: 1_767_571_200_000 })
    database = await openPgliteMemory({ isExact: true })
    mock.timers.reset()
  })

  test('in-memory-values-match-pg: values match those of pg', () => {
    const { rows, rowCount } = withFrozenClock(() =>
      database.query(
        `select $1::bigint as big, 1.50::numeric as exact, 7::int as small, true as yes,
           '2026-01-05T00:00:00Z'::timestamptz as moment, $2::jsonb as json, $3::bytea as bytes,
           null as nothing, $4::text[] as texts`,
        ['9007199254740993', { a: [1] }, new Uint8Array([0, 255]), ['a"b', null, 'c\\d']],
      ),
    )

    assert.equal(rowCount, 1)
    assert.deepEqual(rows, [
      {
        big: '9007199254740993',
        exact: '1.50',
        small: 7,
        yes: true,
        moment: moment(1_767_571_200_000),
        json: { a: [1] },
        bytes: Buffer.from([0, 255]),
        nothing: null,
        texts: ['a"b', null, 'c\\d'],
      },
    ])
  })

  test('in-memory-values-match-pg: an interval that was read can be passed as a parameter', () => {
    const [row] = withFrozenClock(() =>
      database.query(`select interval '-2 days 3s' as i`, []),
    ).rows
    const { rows } = withFrozenClock(() =>
      database.query('select $1::interval::text', [row?.['i']]),
    )
    assert.deepEqual(rows, [{ text: '-2 days +00:00:03' }])
  })

  test('in-memory-values-match-pg: an error carries its SQLSTATE, and the next statement works', () => {
    assert.throws(() => withFrozenClock(() => database.query('select 1 / $1::int', [0])), {
      code: '22012',
    })
    assert.deepEqual(withFrozenClock(() => database.query('select 1 as one', [])).rows, [
      { one: 1 },
    ])
  })

  test('in-memory-values-match-pg: a cached statement reflects a later schema change', () => {
    withFrozenClock(() =>
      database.script('create table grown (a int); insert into grown values (1)'),
    )
    const all = (): unknown => withFrozenClock(() => database.query('select * from grown', [])).rows
    assert.deepEqual(all(), [{ a: 1 }])

    withFrozenClock(() => database.script('alter table grown add column b int default 2'))

    assert.deepEqual(all(), [{ a: 1, b: 2 }])
    withFrozenClock(() => database.script('drop table grown'))
  })

  test('restore-returns-to-snapshot: restoring a snapshot reproduces everything that a statement can observe', async () => {
    withFrozenClock(() =>
      database.script('create table kept (id serial, ref uuid default gen_random_uuid())'),
    )
    const snapshot = await database.takeSnapshot()
    const fingerprint = (): unknown => {
      let bits = 1
      database.seed(() => (bits = Math.imul(bits, 1_103_515_245) + 12_345) >>> 0)
      return withFrozenClock(() => {
        database.query('insert into kept select from generate_series(1, $1)', [500])
        return database.query(
          `select max(id), min(ref::text), random(), now(), pg_current_wal_lsn()::text,
             pg_current_xact_id()::text from kept`,
          [],
        ).rows
      })
    }

    await database.restore(snapshot)
    const first = fingerprint()
    withFrozenClock(() => database.script('drop table kept; create table other as select 1 as one'))
    await database.restore(snapshot)

    assert.deepEqual(fingerprint(), first)
    assert.throws(() => withFrozenClock(() => database.query('select * from other', [])), {
      code: '42P01',
    })
  })

  test('restore-returns-to-snapshot: full-text search works after a restore to before its first use', async () => {
    const stem = (): unknown =>
      withFrozenClock(() => database.query(`select to_tsvector('english', 'running') as v`, []))
        .rows
    const snapshot = await database.takeSnapshot()
    stem()
    await database.restore(snapshot)
    assert.deepEqual(stem(), [{ v: "'run':1" }])
  })

  test('restore-returns-to-snapshot: several snapshots can be restored in any order', async () => {
    const write = (text: string): unknown => withFrozenClock(() => database.script(text))
    const readState = (): unknown =>
      withFrozenClock(() =>
        database.query('select count(*)::int as rows, min(word) from album', []),
      ).rows
    write('create table album (word text)')
    const empty = await database.takeSnapshot()
    write(`insert into album select repeat('b', 900) from generate_series(1, 500)`)
    const full = await database.takeSnapshot()
    write(`truncate album; insert into album values ('a')`)

    const states: unknown[] = []
    for (const snapshot of [full, empty, full, empty]) {
      await database.restore(snapshot)
      states.push(readState())
    }

    const [fullState, emptyState] = [
      [{ rows: 500, min: 'b'.repeat(900) }],
      [{ rows: 0, min: null }],
    ]
    assert.deepEqual(states, [fullState, emptyState, fullState, emptyState])
  })

  test('snapshot-includes-prepared-statements: prepared statements in a snapshot return the same results before and after a restore', async () => {
    const used = 'select $1::int + 1 as next'
    const other = 'select $1::text as same'
    const snapshot = await withFrozenClock(async () =>
      database.takeSnapshot([used, 'select from nowhere', 'select 1 as one']),
    )
    const names = `select string_agg(name, ' ' order by name) as names from pg_prepared_statements`
    const fingerprint = (): unknown =>
      withFrozenClock(() => [other, used, 'select 1 as one', names].map((text) => queryRows(text)))
    const queryRows = (text: string): unknown =>
      database.query(text, text.includes('$1') ? ['41'] : []).rows

    const first = fingerprint()
    await database.restore(snapshot)

    assert.deepEqual(fingerprint(), first)
    const expectedNames = [{ names: 's0 s1 s2 s3' }]
    assert.deepEqual(first, [[{ same: '41' }], [{ next: 42 }], [{ one: 1 }], expectedNames])
  })

  test('isInTransaction follows begin and rollback', () => {
    withFrozenClock(() => database.script('begin'))
    assert.equal(database.isInTransaction, true)
    withFrozenClock(() => database.script('rollback'))
    assert.equal(database.isInTransaction, false)
  })
})

/** Runs `work` with the clock frozen. */
function withFrozenClock<T>(work: () => T): T {
  mock.timers.enable({ apis: ['Date', 'setTimeout'], now: 1_767_571_200_000 })
  try {
    return work()
  } finally {
    mock.timers.reset()
  }
}

/** Returns the `Date` that `pg` produces for a timestamp. */
function moment(ms: number): unknown {
  return withFrozenClock(() => structuredClone(Reflect.construct(globalThis.Date, [ms])))
}
