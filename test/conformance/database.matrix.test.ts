/**
 * Conformance suite for `ConnectionPool`, tested through the `Database` that wraps it. It covers
 * the behavior that all engines share. Tests that need concurrent connections are in
 * `database-concurrency.matrix.test.ts`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import type { Database } from '../../src/core/db/database.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { type DatabaseEngine, engines } from '../support/databases.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const bounds = { timeoutMs: 120_000 }

/** Registers a test for each engine. The database has an empty table `t (a int primary key)`. */
function testOnEachEngine(
  name: string,
  check: (database: Database, engine: DatabaseEngine) => Promise<void>,
): void {
  for (const engine of engines) {
    test(`${engine.name}: ${name}`, async () => {
      await using fresh = await engine.fresh()
      const database = openDatabase(fresh, world)
      await database.query('create table t (a int primary key)')
      await check(database, engine)
    })
  }
}

async function readNumbers(database: Database): Promise<number[]> {
  const { rows } = await database.query<{ a: number }>('select a from t order by a')
  return rows.map(({ a }) => a)
}

const failsWith = (code: string) => (error: unknown) =>
  isHoldfastError(error) && error.code === code

testOnEachEngine(
  'a transaction commits if its callback returns and rolls back if it throws',
  async (database) => {
    await database.transaction(bounds, async (tx) => tx.query('insert into t values (1)'))
    const failing = database.transaction(bounds, async (tx) => {
      await tx.query('insert into t values (2)')
      throw new RangeError('no')
    })

    await assert.rejects(failing, RangeError)
    assert.deepEqual(await readNumbers(database), [1])
  },
)

testOnEachEngine('a discarded savepoint rolls back only its own changes', async (database) => {
  const value = await database.transaction(bounds, async (tx) => {
    await tx.query('insert into t values (1)')
    const result = await tx.savepoint(async () => {
      await tx.query('insert into t values (2)')
      return { keep: false, value: 'undone' }
    })
    await tx.savepoint(async () => {
      await tx.query('insert into t values (3)')
      return { keep: true, value: undefined }
    })
    return result
  })

  assert.equal(value, 'undone')
  assert.deepEqual(await readNumbers(database), [1, 3])
})

testOnEachEngine(
  'a savepoint that throws is rolled back, and the transaction continues',
  async (database) => {
    await database.transaction(bounds, async (tx) => {
      await tx.query('insert into t values (1)')
      await assert.rejects(
        tx.savepoint(async () => {
          await tx.query('insert into t values (1)')
          return { keep: true, value: undefined }
        }),
        failsWith('HF_DB_STATEMENT_FAILED'),
      )
      await tx.query('insert into t values (2)')
    })

    assert.deepEqual(await readNumbers(database), [1, 2])
  },
)

testOnEachEngine(
  'every-transaction-has-an-outcome: an error that the callback ignores does not cause a silent rollback',
  async (database) => {
    const ignoringError = database.transaction(bounds, async (tx) => {
      await tx.query('insert into t values (1)')
      await tx.query('insert into t values (1)').catch(() => undefined)
      return 'fine'
    })

    await assert.rejects(ignoringError, failsWith('HF_DB_STATEMENT_FAILED'))
    assert.deepEqual(await readNumbers(database), [])
  },
)

testOnEachEngine(
  "an error that is rolled back to the callback's own savepoint does not prevent the commit",
  async (database) => {
    await database.transaction(bounds, async (tx) => {
      await tx.query('insert into t values (1)')
      await tx.query('savepoint mine')
      await tx.query('insert into t values (1)').catch(() => undefined)
      await tx.query('rollback to savepoint mine')
    })

    assert.deepEqual(await readNumbers(database), [1])
  },
)

testOnEachEngine(
  'a statement that is not awaited is still part of the transaction',
  async (database) => {
    await database.transaction(bounds, async (tx) => {
      void tx.query('insert into t values (1)')
    })
    const failing = database.transaction(bounds, async (tx) => {
      void tx.query('insert into t values (1)')
    })

    await assert.rejects(failing, failsWith('HF_DB_STATEMENT_FAILED'))
    assert.deepEqual(await readNumbers(database), [1])
  },
)

testOnEachEngine(
  'every-transaction-has-an-outcome: a statement that is rejected before it is sent prevents the commit',
  async (database) => {
    const failures = [
      // This exceeds the limit on queued statements.
      database.transaction(bounds, async (tx) => {
        for (let a = 0; a < 1_500; a += 1) void tx.query('insert into t values ($1)', [a])
      }),
      // The second value cannot be encoded as a parameter.
      database.transaction(bounds, async (tx) => {
        void tx.query('insert into t values ($1)', [-1])
        void tx.query('insert into t values ($1)', [{ a: -2n }])
      }),
    ]

    await Promise.all(
      failures.map((each) => assert.rejects(each, failsWith('HF_DB_STATEMENT_FAILED'))),
    )
    assert.deepEqual(await readNumbers(database), [])
  },
)

testOnEachEngine(
  'a savepoint also recovers from a statement that was rejected before it was sent',
  async (database) => {
    await database.transaction(bounds, async (tx) => {
      await tx.query('insert into t values (1)')
      await tx.savepoint(async () => {
        await tx.query('insert into t values (2)')
        await tx.query('insert into t values ($1)', [{ a: 3n }]).catch(() => undefined)
        return { keep: false, value: undefined }
      })
    })

    assert.deepEqual(await readNumbers(database), [1])
  },
)

testOnEachEngine('the statements of a transaction can be issued concurrently', async (database) => {
  await database.transaction(bounds, async (tx) => {
    await Promise.all([1, 2, 3].map((a) => tx.query('insert into t values ($1)', [a])))
  })

  assert.deepEqual(await readNumbers(database), [1, 2, 3])
})

testOnEachEngine(
  'a deferred constraint violation fails the commit with effect none',
  async (database) => {
    await database.query('create table u (a int unique deferrable initially deferred)')
    const failing = database.transaction(bounds, async (tx) => {
      await tx.query('insert into u values (1), (1)')
    })

    await assert.rejects(failing, (error) => {
      return (
        failsWith('HF_DB_STATEMENT_FAILED')(error) &&
        isHoldfastError(error) &&
        error.effect === 'none'
      )
    })
    assert.deepEqual((await database.query('select * from u')).rows, [])
  },
)

testOnEachEngine('a read-only transaction allows reads and rejects writes', async (database) => {
  const read = database.transaction({ ...bounds, readOnly: true }, async (tx) => {
    const { rows } = await tx.query('select 1 as one')
    await tx.query('insert into t values (1)')
    return rows
  })

  await assert.rejects(read, failsWith('HF_DB_READ_ONLY'))
  await database.query('insert into t values (2)')
  assert.deepEqual(await readNumbers(database), [2])
})

testOnEachEngine(
  'ended-transaction-rejects-statements: the executor rejects statements after its transaction has ended',
  async (database) => {
    const late = await database.transaction(bounds, async (tx) => ({ tx }))

    await assert.rejects(late.tx.query('select 1'), failsWith('HF_DB_OUTSIDE_TRANSACTION'))
  },
)

testOnEachEngine(
  'transactions-forbid-direct-database-use: using the database directly inside its own transaction fails with HF_DB_OUTSIDE_TRANSACTION',
  async (database) => {
    const nested = database.transaction(bounds, async () => database.query('select 1'))
    const twice = database.transaction(bounds, async () =>
      database.transaction(bounds, async () => 1),
    )

    await assert.rejects(nested, failsWith('HF_DB_OUTSIDE_TRANSACTION'))
    await assert.rejects(twice, failsWith('HF_DB_OUTSIDE_TRANSACTION'))
    assert.deepEqual(await readNumbers(database), [])
  },
)

testOnEachEngine('the callback cannot end the transaction itself', async (database) => {
  const ending = database.transaction(bounds, async (tx) => {
    await tx.query('insert into t values (1)')
    await tx.query('COMMIT')
  })

  await assert.rejects(ending, failsWith('HF_DB_OUTSIDE_TRANSACTION'))
  assert.deepEqual(await readNumbers(database), [])
})

testOnEachEngine(
  'a transaction that is blocked outside the database is rolled back at its deadline',
  async (database) => {
    const stuck = database.transaction({ timeoutMs: 50 }, async (tx) => {
      await tx.query('insert into t values (1)')
      await new Promise(() => {})
    })

    await assert.rejects(stuck, failsWith('HF_DB_TIMEOUT'))
    assert.deepEqual(await readNumbers(database), [])
  },
)

testOnEachEngine('a connection is returned to the pool in a clean state', async (database) => {
  for (let round = 0; round < 30; round += 1) {
    const failing = database.transaction(bounds, async (tx) => tx.query('select nonsense'))
    await assert.rejects(failing, failsWith('HF_DB_STATEMENT_FAILED'))
  }

  assert.deepEqual(
    (await database.query("select current_setting('transaction_read_only') as ro")).rows,
    [{ ro: 'off' }],
  )
})

testOnEachEngine('fifty concurrent transactions all commit', async (database) => {
  await Promise.all(
    Array.from({ length: 50 }, (_, a) =>
      database.transaction(bounds, async (tx) => {
        await tx.query('insert into t values ($1)', [a])
        await tx.query('select 1')
      }),
    ),
  )

  assert.equal((await readNumbers(database)).length, 50)
})

testOnEachEngine('error messages do not contain parameter values', async (database) => {
  const failing = database.query('select $1::int', ['hunter2'])

  await assert.rejects(
    failing,
    (error) => isHoldfastError(error) && !error.message.includes('hunter2'),
  )
})

testOnEachEngine('a closed database is unreachable', async (database) => {
  await database.close()

  await assert.rejects(database.query('select 1'), failsWith('HF_DB_UNREACHABLE'))
})

testOnEachEngine(
  'pipelined statements run in order, and each returns its own rows',
  async (database) => {
    const all = await database.transaction(bounds, async (tx) =>
      tx.queryAll([
        { text: 'insert into t values ($1)', params: [1] },
        { text: 'select a from t', params: [] },
        { text: 'insert into t values ($1)', params: [2] },
        { text: 'select array_agg(a order by a) from t', params: [], rowMode: 'array' },
      ]),
    )

    assert.deepEqual(
      all.map(({ rows, rowCount }) => [rows, rowCount]),
      [
        [[], 1],
        [[{ a: 1 }], 1],
        [[], 1],
        [[[[1, 2]]], 1],
      ],
    )
  },
)

testOnEachEngine(
  'pipelined statements after the first failure are not executed',
  async (database) => {
    const one = { text: 'insert into t values ($1)', params: [1] }
    const other = { text: 'create table behind (a int)', params: [] }

    const failing = database.transaction(bounds, async (tx) => tx.queryAll([one, one, other]))

    await assert.rejects(failing, failsWith('HF_DB_STATEMENT_FAILED'))
    const { rows } = await database.query("select to_regclass('behind') as behind")
    assert.deepEqual([rows, await readNumbers(database)], [[{ behind: null }], []])
  },
)

testOnEachEngine('a statement that failed on its first run can be run again', async (database) => {
  const insert = async (a: unknown): Promise<unknown> =>
    database.transaction(bounds, async (tx) => tx.query('insert into t values ($1)', [a]))

  await assert.rejects(insert('not a number'), failsWith('HF_DB_STATEMENT_FAILED'))
  await insert(1)
  await assert.rejects(insert(1), failsWith('HF_DB_STATEMENT_FAILED'))
  await insert(2)
  const duplicate = { text: 'insert into t values ($1)', params: [1] }
  const behind = { text: 'insert into t (a) values ($1)', params: [3] }
  const both = database.transaction(bounds, async (tx) => tx.queryAll([duplicate, behind]))
  await assert.rejects(both, failsWith('HF_DB_STATEMENT_FAILED'))
  await database.transaction(bounds, async (tx) => tx.queryAll([behind]))

  assert.deepEqual(await readNumbers(database), [1, 2, 3])
})

testOnEachEngine(
  'a value that cannot be encoded as a parameter is rejected, and its transaction is rolled back',
  async (database) => {
    const circular: unknown[] = []
    circular.push({ circle: circular })

    const failing = database.transaction(bounds, async (tx) => {
      await tx.query('insert into t values (1)')
      await tx.query('insert into t values ($1)', [{ circle: circular }])
    })

    await assert.rejects(failing)
    assert.deepEqual(await readNumbers(database), [])
  },
)
