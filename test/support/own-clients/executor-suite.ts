/** Tests `toExecutor` and `transactThrough` with one client. The invariants are in `core/db/sql-clients`. */
import assert from 'node:assert/strict'
import { after, describe, test } from 'node:test'
import { toExecutor } from '../../../src/core/db/sql-clients/executor.ts'
import { queryOnce } from '../postgres-cluster.ts'
import { commitsOf, nest, type OwnClient } from './own-client.ts'
import { transact as transactWith } from './transact.ts'

const OUTSIDE = { code: 'HF_DB_OUTSIDE_TRANSACTION' }

/** `url` leads to a database with the table `orders`. */
export async function testExecutor(client: OwnClient, url: string): Promise<void> {
  const own = await client.open(url)
  const transact = <T>(work: (tx: unknown) => Promise<T>) => transactWith(own.db, work)
  const begin = (work: (tx: unknown) => Promise<unknown>) =>
    own.begin(async (tx) => void (await work(tx)))
  const rollBack = (tx: unknown) => own.run(tx, 'rollback')
  const count = async (id: string): Promise<number> =>
    (await queryOnce(url, `select from orders where id = $$${id}$$`)).length

  describe(`${client.name}: the executor`, () => {
    after(() => own.close())

    test("library-parsers-change-no-result: parameters and results do not depend on the client's settings", async () => {
      const text = `select $1::text as unique_key, $2::int as i, $3::boolean as b, $4::text::jsonb as j,
        encode($5::bytea, 'hex') as y, $6::text[] as ts, $7::float8[] as fs, $8::text as nothing,
        $4::text::jsonb ? 'a_b' as "hasKey", '$$ ? :a' as signs, pg_sleep(0) as void -- The end`
      const lists = [
        ['a', 'b"c', String.raw`d\,{e}`, null],
        [1.5, null],
      ] as const
      const params = [
        'it\'s "é" $1 ?',
        7,
        true,
        '{"a_b":[1]}',
        Uint8Array.of(0, 255),
        ...lists,
        null,
      ]

      const { rows } = await transact((tx) => toExecutor(tx).query(text, params))

      const [ts, fs] = lists
      const read = {
        i: 7,
        b: true,
        j: { a_b: [1] },
        y: '00ff',
        ts,
        fs,
        nothing: null,
        hasKey: true,
      }
      assert.deepEqual(rows, [{ unique_key: params[0], ...read, signs: '$$ ? :a', void: '' }])
    })

    test('statements-stay-in-given-transaction, row-count-means-affected-rows: statements see the transaction, count their rows and roll back with it', async () => {
      const id = `${client.name} counts`
      const counts: number[] = []
      const rolledBack = transact(async (tx) => {
        await own.insert(tx, id)
        for (const text of [
          'update orders set cents = 1 where id = $1',
          'with copied as (insert into orders select * from orders where id = $1) select 1 as one',
          'with found as (select $1::text as id) update orders set cents = 2 where id in (table found)',
          'delete from orders where id = $1 and cents = 2 returning id',
          'select id::text as id from orders where id = $1',
        ])
          counts.push((await toExecutor(tx).query(text, [id])).rowCount)
        await own.insert(tx, id)
        throw new RangeError('no')
      })

      await assert.rejects(rolledBack, RangeError)
      assert.deepEqual([counts, await count(id)], [[1, 1, 2, 2, 0], 0])
    })

    test('ended-transaction-never-autocommits: the root object and a finished transaction are rejected', async () => {
      const { tx } = await transact(async (given) => ({ tx: given }))

      assert.throws(() => toExecutor(own.db), OUTSIDE)
      await assert.rejects(toExecutor(tx).query('select 1'), OUTSIDE)
    })

    test('a transaction that an ignored error has aborted is not reported as committed', async () => {
      const ignoring = transact(async (tx) => {
        await own.run(tx, 'select 1 / 0').then(undefined, () => undefined)
      })

      await assert.rejects(ignoring)
    })

    if (client.name.includes('postgres.js'))
      test('ended-transaction-never-autocommits: a transaction that the application has opened and finished is rejected', async () => {
        let used: unknown, unused: unknown
        await begin(async (tx) => toExecutor((used = tx)).query('select 1'))
        await begin(async (tx) => void (unused = tx))

        await assert.rejects(toExecutor(unused).query('select 1'), OUTSIDE)
        await begin(() => assert.rejects(toExecutor(used).query('select 1'), OUTSIDE))
      })

    test('callback-cannot-commit: the callback can neither commit nor report its own rollback as a commit', async () => {
      const id = `${client.name} commits`

      for (const end of [...commitsOf(own), rollBack])
        await assert.rejects(
          transact(async (tx) => {
            await own.insert(tx, id)
            await Promise.resolve(end(tx)).catch(() => {})
          }),
          OUTSIDE,
        )

      assert.equal(await count(id), 0)
    })

    test('callback-cannot-commit: nothing autocommits after a rollback with a comment or in a script', async () => {
      const id = `${client.name} hides`

      for (const text of ['/* now */ rollback', 'select 1; rollback', 'rollback and chain'])
        await assert.rejects(
          transact(async (tx) => {
            await own.run(tx, text)
            await own.insert(tx, id)
          }),
          text,
        )

      assert.equal(await count(id), 0)
    })

    test("late-savepoint-rollback-commits-nothing: a nested transaction that outlives the callback cannot undo only Holdfast's writes", async () => {
      const id = `${client.name} dangles`
      const [started, recorded] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]

      const dangling = transactWith(own.db, async (tx, { afterCallback }) => {
        await own.insert(tx, id)
        const nested = nest(own, tx, async () => {
          started.resolve()
          await recorded.promise
          throw new RangeError('no')
        })
        await started.promise
        await afterCallback()
        recorded.resolve()
        await nested.catch(() => undefined)
      })

      await assert.rejects(dangling)
      assert.equal(await count(id), 0)
    })
  })
}
