/**
 * The fence and the bucket function on PostgreSQL, where transactions really overlap (mutant M29).
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import type { Database, TransactionOptions } from '../../../../src/core/db/database.ts'
import type { Executor } from '../../../../src/core/db/connection.ts'
import { isHeldSql } from '../../../../src/core/db/bucket-fence.ts'
import { migrate } from '../../../../src/core/schema/migrate.ts'
import { bucketOf, bucketSql } from '../../../../src/extensions/sharding/routing/bucket.ts'
import { writeOwnership } from '../../../../src/extensions/sharding/routing/ownership.ts'
import { ALL_FEATURES } from '../../../support/all-features.ts'
import { eventually } from '../../../support/eventually.ts'
import { Rig } from './rig.ts'

const TIMEOUTS = { timeoutMs: 60_000, lockTimeoutMs: 60_000 }

async function openShard(rig: Rig): Promise<Database> {
  const database = rig.database('a')
  await migrate(
    database,
    [{ number: 1, name: 'note', sql: 'create table note (text text)' }],
    ALL_FEATURES,
  )
  await database.query(`insert into hf.shard_bucket values (1, 'owned', 1), (2, 'owned', 1)`)
  return database
}

function waitForBlocked(database: Database): Promise<void> {
  const text = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
  return eventually(async () => (await database.query(text)).rowCount > 0, 'a lock wait')
}

/** Runs `first` in a transaction, and keeps that open until the returned function is called. */
async function holdOpen<T>(
  database: Database,
  options: Partial<TransactionOptions>,
  first: Parameters<Database['transaction']>[1],
  last?: Parameters<typeof database.transaction<T>>[1],
): Promise<() => Promise<T | undefined>> {
  const [begun, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const done = database.transaction({ ...TIMEOUTS, ...options }, async (tx) => {
    await first(tx)
    begun.resolve()
    await released.promise
    return last?.(tx)
  })
  await Promise.race([begun.promise, done])
  return () => {
    released.resolve()
    return done
  }
}

const count = async (tx: Executor): Promise<number> => (await tx.query('select from note')).rowCount

const insert = (tx: Executor): Promise<unknown> => tx.query(`insert into note values ('x')`)

const hold = async (tx: Executor): Promise<number> =>
  (await tx.query(`select where ${isHeldSql('1')}`)).rowCount

const seal = (bucket: number) => (tx: Executor) =>
  writeOwnership(tx, [{ bucket, state: 'sealed', epoch: 1 }])

for (const level of ['read committed', 'repeatable read', 'serializable']) {
  // A service can declare only two levels, but the fence must not depend on that.
  const isolation = level as 'serializable'

  describe(`the fence under ${level}`, () => {
    test('a write commits before the seal or is rejected, and a read never sees a cleanup', async () => {
      await using rig = await Rig.create(['a'])
      const database = await openShard(rig)

      const commitWrite = await holdOpen(database, { isolation, bucket: 1 }, insert)
      const sealed = database.transaction(TIMEOUTS, async (tx) => seal(1)(tx).then(() => count(tx)))
      await waitForBlocked(database)
      await commitWrite()
      assert.equal(await sealed, 1, 'the seal waited for the open write')

      const finishRead = await holdOpen(
        database,
        { isolation, bucket: 2, readOnly: true },
        count,
        count,
      )
      const commitSeal = await holdOpen(database, {}, seal(2))
      // The handler hides the error, which must still reach the router.
      const late = database.transaction({ ...TIMEOUTS, isolation, bucket: 2 }, (tx) =>
        tx.savepoint(async () => ({
          keep: await insert(tx).then(
            () => true,
            () => false,
          ),
          value: 0,
        })),
      )
      const rejected = assert.rejects(late, { code: 'HF_DB_WRONG_SHARD', effect: 'none' })
      await waitForBlocked(database)
      await commitSeal()
      await rejected
      assert.equal(await count(database), 1)

      await database.query('delete from note')
      assert.equal(await finishRead(), 1)
      const read = database.transaction(
        { ...TIMEOUTS, isolation, bucket: 2, readOnly: true },
        count,
      )
      await assert.rejects(read, { code: 'HF_DB_WRONG_SHARD' })
    })
  })
}

test('background work delays a seal, and skips a bucket that is being sealed', async () => {
  await using rig = await Rig.create(['a'])
  const database = await openShard(rig)

  const finishWork = await holdOpen(database, {}, hold)
  const impatient = database.transaction({ ...TIMEOUTS, lockTimeoutMs: 10 }, seal(1))
  await Promise.allSettled([impatient])
  await finishWork()
  await assert.rejects(impatient, { code: 'HF_DB_LOCK_TIMEOUT' })

  const commitSeal = await holdOpen(database, {}, seal(1))
  const whileSealing = await hold(database)
  await commitSeal()
  assert.deepEqual([whileSealing, await hold(database)], [0, 0])
})

describe('the bucket of a key', () => {
  const uuid = 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'
  const KEYS = [
    [
      'text',
      'text',
      ['a', 'A', ' a', 'ü', '😀', String.raw`\\ \101 \x41 \ `, "'", 7, 'x'.repeat(1_024)],
    ],
    ['uuid', 'uuid', [uuid, uuid.toUpperCase(), `{${uuid}}`, uuid.replaceAll('-', '')]],
    [
      'integer',
      'bigint',
      [0, -0, 7, '7', '007', '+7', 7n, -1, '9223372036854775807', -(2n ** 63n)],
    ],
    ['integer', 'smallint', [7, -7]],
  ] as const

  test('is the same in TypeScript and in SQL, for every spelling, and is allowed in an index', async () => {
    await using rig = await Rig.create(['a'])
    const database = rig.database('a')
    for (const [keyType, type, keys] of KEYS) {
      const scheme = { keyType, buckets: 4_096 }
      await database.query(
        `create table of_${type} (key ${type}, bucket int generated always as (${bucketSql(scheme, 'key')}) stored)`,
      )
      const statement = `insert into of_${type} select unnest($1::text[])::${type} returning bucket`
      const { rows } = await database.query<{ bucket: number }>(statement, [keys.map(String)])
      assert.deepEqual(
        keys.map((key) => bucketOf(scheme, key)),
        rows.map(({ bucket }) => bucket),
      )
    }
    // SHA-256 of 'a' begins with ca97. A different value would misplace every stored row.
    assert.equal(bucketOf({ keyType: 'text', buckets: 4_096 }, 'a'), 0xa97)
  })

  test('does not exist for a value that PostgreSQL would not store as it is', () => {
    const invalid = [
      ['text', [undefined, null, '', 'a\0', '\ud800', 1.5, {}, 'x'.repeat(1_025)]],
      ['uuid', [7, 'a0eebc99', `${uuid} `]],
      ['integer', [1.5, 2 ** 53, Number.NaN, '1e3', '', 2n ** 63n]],
    ] as const
    for (const [keyType, keys] of invalid)
      for (const key of keys)
        assert.throws(() => bucketOf({ keyType, buckets: 8 }, key), {
          code: 'HF_SHARD_KEY_INVALID',
        })
  })
})
