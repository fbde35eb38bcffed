/**
 * Tests statements that share a round trip: those that a handler starts together, and deferred ones.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { eq } from 'drizzle-orm'
import { integer, pgTable } from 'drizzle-orm/pg-core'
import { type HandlerExecutor, isHoldfastError } from 'holdfast'
import { drizzle } from 'holdfast/drizzle'
import { kysely } from 'holdfast/kysely'
import { sql } from 'kysely'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { confineToTenant } from '../../src/services/auth/tenancy.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import type { Transaction } from '../../src/core/db/database.ts'
import { problemReply } from '../../src/core/http/problem-details.ts'
import { type DatabaseEngine, engines, postgres } from '../support/databases.ts'
import { recordRoundTrips } from '../support/round-trips.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const migrations = new URL('./', import.meta.url)
const table = pgTable('t', { a: integer() })
const INSERT = 'insert into t (a) values ($1)'

async function open(engine: DatabaseEngine) {
  const recorded = recordRoundTrips(await engine.fresh())
  const database = openDatabase(recorded.pool, world)
  await database.query('create table t (a int primary key, n serial, note text)')
  return {
    /** Runs a transaction, and returns the first word of each statement of each round trip. */
    async run(work: (tx: HandlerExecutor, own: Transaction) => unknown): Promise<string[]> {
      recorded.take()
      await database.transaction({ timeoutMs: 30_000 }, async (tx) => work(tx.application, tx))
      return recorded.take().map((texts) => texts.map((text) => /\w+/.exec(text)?.[0]).join(' '))
    },
    column: async (name = 'a') =>
      (await database.query(`select ${name} as v from t order by n`)).rows.map(({ v }) => v),
    [Symbol.asyncDispose]: () => database.close(),
  }
}

const sqlStateOf = (error: unknown): unknown => Object(Object(error).data).sqlState

if (engines.includes(postgres)) {
  test('a late statement gets only the remaining time, unless the handler has set a timeout', async () => {
    let nowMs = 0
    const clock = { ...nodeClock, monotonicMs: () => nowMs }
    await using pool = await postgres.fresh()
    const database = openDatabase(pool, { ...world, clock })

    await database.transaction({ timeoutMs: 50_000 }, async ({ application: tx }) => {
      // The setting's full name would count as setting it.
      const show = `select current_setting('statement_' || 'timeout') as v`
      const timeoutAt = async (ms: number): Promise<unknown> => {
        nowMs = ms
        return (await tx.query(show)).rows[0]?.['v']
      }
      await tx.query('savepoint a')
      assert.equal(await timeoutAt(1_000), '50s')
      assert.equal(await timeoutAt(20_000), '30s')

      await assert.rejects(tx.query('select 1 / 0'))
      await tx.query('rollback to a')
      assert.equal(await timeoutAt(20_000), '30s')

      await tx.query(`set local statement_timeout = '9s'`)
      assert.equal(await timeoutAt(30_000), '9s')
    })
  })
}

for (const engine of engines) {
  test(`${engine.name}: a comment or a semicolon cannot hide a statement that ends the transaction`, async () => {
    await using rig = await open(engine)
    const prefixes = ['/* a */', '-- a\n', '--\r', ' ; ', `/* /* ' */ ${'a'.repeat(3_000)} */;`]
    const commands = [
      'commit',
      'ROLLBACK /* to a */',
      'end and chain',
      `prepare/**/transaction 'a'`,
    ]

    for (const text of prefixes.flatMap((prefix) => commands.map((each) => prefix + each))) {
      for (const method of ['query', 'defer'] as const) {
        const ended = rig.run((tx) => tx.query(INSERT, [1]).then((): unknown => tx[method](text)))
        await assert.rejects(ended, { code: 'HF_DB_OUTSIDE_TRANSACTION' })
      }
    }
    await rig.run(async (tx) => {
      await tx.query('/* commit */ savepoint a')
      await tx.query('rollback /* a */ to a')
    })

    assert.deepEqual(await rig.column(), [])
  })

  test(`${engine.name}: an error names its SQL without values, and a response does not`, async () => {
    await using rig = await open(engine)
    const failing = `insert into t (a, note) values ($1, 'secret')`

    const error = await rig
      .run((tx) => Promise.all([tx.query(INSERT, [1]), tx.query(failing, [1])]))
      .catch((thrown: unknown) => thrown)

    assert.ok(isHoldfastError(error))
    assert.match(error.message, /\(23505\), in 'insert into t \(a, note\) values \(\$1, \?\)'$/)
    assert.doesNotMatch(JSON.stringify(problemReply(error)), /insert/)
  })

  test(`${engine.name}: too many parameters fail the transaction, even without an await`, async () => {
    await using rig = await open(engine)
    const params = Array.from({ length: 65_536 }, () => 1)

    for (const method of ['query', 'defer'] as const) {
      const ran = rig.run((tx) => tx.query(INSERT, [1]).then(() => void tx[method](INSERT, params)))
      await assert.rejects(ran, { effect: 'none', message: /65536 parameters.*at most 65535/ })
    }

    assert.deepEqual(await rig.column(), [])
  })

  test(`${engine.name}: a role that a JSON parameter sets does not apply to Holdfast's statements`, async () => {
    await using rig = await open(engine)
    const show = `select current_setting('role') as v`

    await rig.run(async (tx, own) => {
      const [user] = (await tx.query<{ v: string }>('select session_user as v')).rows
      const json = { role: user?.v }
      await tx.query('select set_config(key, value, true) from json_each_text($1)', [json])

      assert.deepEqual((await own.frameworkQuery(show)).rows, [{ v: 'none' }])
      assert.deepEqual((await tx.query(show)).rows, [user])
    })
  })

  test(`${engine.name}: the application's fake timers do not stop a transaction`, async (t) => {
    await using rig = await open(engine)
    t.mock.timers.enable({ apis: ['setImmediate'] })

    await rig.run((tx) => tx.query(INSERT, [1])).finally(() => t.mock.timers.reset())

    assert.deepEqual(await rig.column(), [1])
  })

  describe(`${engine.name}: statements that are started together`, () => {
    test('they share a round trip and run in order, with every SQL client', async () => {
      await using rig = await open(engine)
      const clients: ((tx: HandlerExecutor, a: number) => PromiseLike<unknown>)[] = [
        (tx, a) => tx.query(INSERT, [a]),
        (tx, a) => drizzle({ migrations }).wrapExecutor(tx).insert(table).values({ a }),
        (tx, a) =>
          kysely<{ t: { a: number } }>({ migrations })
            .wrapExecutor(tx)
            .insertInto('t')
            .values({ a })
            .execute(),
      ]

      for (const [index, insert] of clients.entries()) {
        const trips = await rig.run((tx) =>
          Promise.all([0, 1].map((n) => insert(tx, 2 * index + n))),
        )
        assert.deepEqual(trips, ['begin insert insert', 'commit'])
      }
      assert.deepEqual(await rig.column(), [0, 1, 2, 3, 4, 5])
    })

    test('each gets the result or the error that it would get alone', async () => {
      await using rig = await open(engine)
      let outcomes: unknown[] = []

      await rig.run(async (tx) => {
        const texts = ['select 1', 'savepoint a', 'select 1 / 0', 'select 2', 'rollback to a']
        const all = [...texts.map((text) => tx.query(text)), tx.query(INSERT, [7])]
        outcomes = await Promise.all(all.map((each) => each.then((r) => r.rowCount, sqlStateOf)))
      })

      assert.deepEqual(outcomes, [1, 0, '22012', '25P02', 0, 1])
      assert.deepEqual(await rig.column(), [7])
    })

    test('a parameter that cannot be converted does not drop the savepoint before it', async () => {
      await using rig = await open(engine)
      const circular: Record<string, unknown> = {}
      circular['self'] = circular

      await rig.run(async (tx, own) => {
        tx.defer(INSERT, [1])
        await own.savepoint(async () => {
          await Promise.allSettled([tx.query(INSERT, [2]), tx.query('select $1::json', [circular])])
          return { keep: false, value: undefined }
        })
      })

      assert.deepEqual(await rig.column(), [1])
    })
  })

  describe(`${engine.name}: deferred statements`, () => {
    test('they are sent in order with the next statement, or with COMMIT', async () => {
      await using rig = await open(engine)

      const trips = await rig.run(async (tx) => {
        tx.defer(INSERT, [1])
        assert.equal((await tx.query('select from t')).rowCount, 1)
        tx.defer(INSERT, [2])
        tx.defer('update t set a = a * 10')
      })

      assert.deepEqual(trips, ['begin insert select', 'insert update commit'])
      assert.deepEqual(await rig.column(), [10, 20])
    })

    test('every SQL client can defer, and rejects a query that was already executed', async () => {
      await using rig = await open(engine)

      const trips = await rig.run((tx) => {
        const inKysely = kysely<{ t: { a: number } }>({ migrations }).wrapExecutor(tx)
        const inDrizzle = drizzle({ migrations }).wrapExecutor(tx)
        tx.defer(INSERT, [1])
        inKysely.defer(inKysely.insertInto('t').values({ a: 2 }))
        inDrizzle.defer(inDrizzle.update(table).set({ a: 3 }).where(eq(table.a, 2)))
        for (const client of [inKysely, inDrizzle])
          assert.throws(
            () => client.defer(Promise.reject(new Error('late')) as never),
            /has not been executed/,
          )
      })

      assert.deepEqual(trips, ['begin insert insert update commit'])
      assert.deepEqual(await rig.column(), [1, 3])
    })

    test('they do not overtake a statement that was started before them', async () => {
      await using rig = await open(engine)

      await rig.run(async (tx) => {
        const inKysely = kysely<{ t: { a: number } }>({ migrations }).wrapExecutor(tx)
        const inDrizzle = drizzle({ migrations }).wrapExecutor(tx)
        const starts = [
          () => inKysely.insertInto('t').values({ a: 1 }).execute(),
          () => inKysely.insertInto('t').values({ a: 1 }).returningAll().executeTakeFirstOrThrow(),
          () => sql`insert into t (a) values (1)`.execute(inKysely),
          () => inDrizzle.insert(table).values({ a: 1 }).execute(),
          () => inDrizzle.insert(table).values({ a: 1 }).returning().execute(),
        ]
        for (const [index, start] of starts.entries()) {
          const started = start()
          inKysely.defer(sql`update t set a = ${10 + index} where a = 1`)
          await started
        }
      })

      assert.deepEqual(await rig.column(), [10, 11, 12, 13, 14])
    })

    test('their parameters are those at the time of the call', async () => {
      await using rig = await open(engine)

      await rig.run((tx) => {
        const [note, list, bytes] = [{ n: 1 }, [1], Buffer.from('a')]
        const params = [1, note, list, bytes]
        const text = 'insert into t (a, note) values ($1, concat($2::json, $3::int[], $4::bytea))'
        tx.defer(text, params)
        params[0] = note.n = list[0] = bytes[0] = 2
        tx.defer(text, params)
      })

      assert.deepEqual(await rig.column('note'), ['{"n":1}{1}\\x61', '{"n":2}{2}\\x02'])
    })

    test('an error names its line and fails the transaction, whatever the handler does', async () => {
      await using rig = await open(engine)
      const ends: ((tx: HandlerExecutor) => unknown)[] = [
        () => undefined,
        (tx) => tx.query('select 1'),
        (tx) => tx.query('select 1').catch(() => Promise.reject(new Error('another error'))),
        (tx) =>
          tx
            .query('rollback to a')
            .catch(() => tx.query('rollback to a'))
            .catch(() => 'ignored'),
      ]

      for (const end of ends) {
        let line: string | undefined
        const failed = rig.run((tx) => {
          tx.defer(INSERT, [1])
          tx.defer('savepoint a')
          line = (tx.defer(INSERT, [1]), /test\.ts:\d+/.exec(new Error('here').stack ?? '')?.[0])
          tx.defer(INSERT, [2])
          return end(tx)
        })
        await assert.rejects(failed, (error: Error & { effect: string }) => {
          assert.match(error.message, new RegExp(`deferred at .*${line} failed: duplicate key`))
          return error.effect === 'none' && sqlStateOf(error) === '23505'
        })
      }
      assert.deepEqual(await rig.column(), [])
    })

    test('in production, an error names the SQL without its values, and no line', async (t) => {
      await using rig = await open(engine)
      t.mock.property(process, 'env', { ...process.env, NODE_ENV: 'production' })

      const failed = rig.run((tx) => {
        tx.defer(INSERT, [1])
        tx.defer(`select 'secret', missing`)
        tx.defer(INSERT, [2])
      })

      await assert.rejects(failed, {
        detail: /^the deferred statement 'select \?, missing' failed/,
      })
    })

    test('a rollback to a savepoint discards only those that were deferred inside it', async () => {
      await using rig = await open(engine)

      for (const [first, isSent] of [
        [1, false],
        [11, true],
      ] as const) {
        await rig.run(async (tx, own) => {
          tx.defer(INSERT, [first])
          for (const keep of [false, true]) {
            await own.savepoint(async () => {
              tx.defer(INSERT, [first + (keep ? 1 : 2)])
              if (isSent) await tx.query('select 1')
              tx.defer(INSERT, [first + (keep ? 3 : 4)])
              return { keep, value: undefined }
            })
          }
        })
      }

      assert.deepEqual(await rig.column(), [1, 2, 4, 11, 12, 14])
    })

    test('they run as the tenant', async () => {
      await using rig = await open(engine)

      await rig.run(async (_, own) => {
        const { rows } = await own.query<{ role: string }>('select current_user::text as role')
        const tenancy = { role: rows[0]?.role ?? '' }
        confineToTenant({ tenancy }, own, { id: 'ada', tenant: 'acme' }).defer(
          `insert into t (a, note) values (1, current_setting('holdfast.tenant'))`,
        )
      })

      assert.deepEqual(await rig.column('note'), ['acme'])
    })

    test('a handler cannot write in the transaction that stores its business error', async () => {
      await using rig = await open(engine)

      await rig.run(async (tx, own) => {
        const confined = confineToTenant({ tenancy: { role: 'none' } }, own, {
          id: 'a',
          tenant: 'a',
        })
        await own.restart()
        const ended = { code: 'HF_DB_OUTSIDE_TRANSACTION' }
        for (const each of [tx, confined]) {
          await assert.rejects(each.query(INSERT, [1]), ended)
          assert.throws(() => each.defer(INSERT, [1]), ended)
        }
      })
    })

    test('their number is bounded, and none is accepted after the transaction', async () => {
      await using rig = await open(engine)
      let ended: HandlerExecutor | undefined

      const flooded = rig.run((tx) => {
        ended = tx
        assert.throws(() => {
          for (let a = 0; a <= 10_000; a += 1) tx.defer(INSERT, [a])
        })
      })

      await assert.rejects(flooded, /more than 10000 statements/)
      assert.throws(() => ended?.defer(INSERT, [1]), { code: 'HF_DB_OUTSIDE_TRANSACTION' })
      assert.deepEqual(await rig.column(), [])
    })
  })
}
