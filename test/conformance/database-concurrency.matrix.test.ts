/**
 * Tests database behavior that needs several connections: lock waits, conflicts and lost
 * connections.
 *
 * These tests need a real PostgreSQL server. PGlite has one connection, so its transactions never
 * overlap.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Code } from '../../src/core/base/errors/code.ts'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import type { Database } from '../../src/core/db/database.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { claim, storeResponse, findRecord } from '../../src/core/transaction/inbox.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { access, freshPostgresUrl, postgres } from '../support/databases.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const bounds = { timeoutMs: 120_000 }
const failsWith = (code: string) => (error: unknown) =>
  isHoldfastError(error) && error.code === code

function onPostgres(name: string, check: (database: Database) => Promise<void>): void {
  test(`postgres: ${name}`, async () => {
    await using fresh = await postgres.fresh()
    const database = openDatabase(fresh, world)
    await database.query('create table t (a int primary key, n int not null default 0)')
    await check(database)
  })
}

/** Creates a one-time latch that orders the steps of concurrent transactions. */
function createLatch(): { readonly opened: Promise<void>; readonly open: () => void } {
  const { promise, resolve } = Promise.withResolvers<void>()
  return { opened: promise, open: resolve }
}

onPostgres('a lock that is not granted in time fails with HF_DB_LOCK_TIMEOUT', async (database) => {
  await database.query('insert into t values (1)')
  const [locked, done] = [createLatch(), createLatch()]
  const holder = database.transaction(bounds, async (tx) => {
    await tx.query('select * from t for update')
    locked.open()
    await done.opened
  })
  await locked.opened

  const waiter = database.transaction({ ...bounds, lockTimeoutMs: 30 }, async (tx) => {
    await tx.query('select * from t for update')
  })

  await assert.rejects(waiter, failsWith('HF_DB_LOCK_TIMEOUT'))
  done.open()
  await holder
})

onPostgres(
  'database-waits-end-by-deadline: the server cancels a statement at the deadline',
  async (database) => {
    const slow = database.transaction({ timeoutMs: 60 }, (tx) => tx.query('select pg_sleep(60)'))

    await assert.rejects(slow, failsWith('HF_DB_TIMEOUT'))
    const running =
      "select count(*)::int as n from pg_stat_activity where query like '%pg_sleep(60)' and state = 'active'"
    for (;;) {
      const { rows } = await database.query<{ n: number }>(running)
      if (rows[0]?.n === 0) break
    }
  },
)

onPostgres(
  'a serialization failure is retried until the transaction succeeds',
  async (database) => {
    await database.query('insert into t values (1)')
    const raise = "do $$ begin raise exception 'x' using errcode = '40001'; end $$"
    let runs = 0

    await database.transaction(bounds, async (tx) => {
      runs += 1
      await tx.query('update t set n = n + 1')
      if (runs < 3) await tx.query(raise)
    })

    assert.equal(runs, 3)
    assert.deepEqual((await database.query('select n from t')).rows, [{ n: 1 }])
  },
)

onPostgres(
  'a real serialization failure is retried, and both transactions take effect',
  async (database) => {
    await database.query('insert into t values (1)')
    const [read, written] = [createLatch(), createLatch()]
    let runs = 0
    const first = database.transaction(bounds, async (tx) => {
      runs += 1
      await tx.query('set transaction isolation level repeatable read')
      await tx.query('select * from t')
      read.open()
      await written.opened
      await tx.query('update t set n = n + 1')
    })
    await read.opened

    await database.query('update t set n = n + 10')
    written.open()
    await first

    assert.equal(runs, 2)
    assert.deepEqual((await database.query('select n from t')).rows, [{ n: 11 }])
  },
)

onPostgres('two transactions that deadlock both commit', async (database) => {
  await database.query('insert into t values (1), (2)')
  const arrived = [createLatch(), createLatch()]
  let runs = 0
  const updateBoth = async (one: number, other: number): Promise<void> =>
    database.transaction({ timeoutMs: 120_000, lockTimeoutMs: 120_000 }, async (tx) => {
      runs += 1
      // Only a superuser may shorten the wait.
      if (access !== 'restricted') await tx.query("set local deadlock_timeout = '20ms'")
      await tx.query('update t set n = n + 1 where a = $1', [one])
      arrived[one - 1]?.open()
      await arrived[other - 1]?.opened
      await tx.query('update t set n = n + 1 where a = $1', [other])
    })

  await Promise.all([updateBoth(1, 2), updateBoth(2, 1)])

  assert.ok(runs >= 3, `${runs} runs`)
  assert.deepEqual((await database.query('select n from t')).rows, [{ n: 2 }, { n: 2 }])
})

onPostgres(
  'work-commits-at-most-once: a persistent conflict fails after five attempts',
  async (database) => {
    const raise = "do $$ begin raise exception 'x' using errcode = '40001'; end $$"
    let runs = 0

    const endless = database.transaction(bounds, async (tx) => {
      runs += 1
      await tx.query(raise).catch(() => undefined)
      throw new RangeError('the callback hides the conflict')
    })

    await assert.rejects(endless, RangeError)
    assert.equal(runs, 5)
  },
)

onPostgres('a connection that dies while it is idle is replaced', async (database) => {
  const { rows } = await database.query<{ pid: number }>('select pg_backend_pid() as pid')
  const killer = openDatabase(connectPostgres({ url: await freshPostgresUrl() }), world)
  await killer.query('select pg_terminate_backend($1, 1000)', [rows[0]?.pid])
  await killer.close()

  assert.deepEqual((await database.query('select 1 as one')).rows, [{ one: 1 }])
})

onPostgres(
  'a connection that is lost before the commit fails with effect none',
  async (database) => {
    const terminated = database.transaction(bounds, async (tx) => {
      await tx.query('insert into t values (1)')
      await tx.query('select pg_terminate_backend(pg_backend_pid())')
    })

    await assert.rejects(terminated, (error) => {
      return (
        failsWith('HF_DB_UNREACHABLE')(error) && isHoldfastError(error) && error.effect === 'none'
      )
    })
    assert.deepEqual((await database.query('select * from t')).rows, [])
  },
)

onPostgres(
  'failed-commit-may-be-unknown: a connection that dies during the commit leaves the effect unknown',
  async (database) => {
    // A deferred trigger runs during COMMIT and terminates the connection that is committing.
    await database.transaction(bounds, async (tx) => {
      await tx.script(`
      create function die() returns trigger language plpgsql as
        $$ begin perform pg_terminate_backend(pg_backend_pid()); perform pg_sleep(1); return null; end $$;
      create constraint trigger dies after insert on t deferrable initially deferred
        for each row execute function die()`)
    })

    const terminated = database.transaction(bounds, async (tx) => {
      await tx.query('insert into t values (1)')
    })
    const terminatedStatement = database.query('insert into t values (1)')

    // Either can fail first, and a rejection that nothing awaits yet would fail the test.
    await Promise.all([
      assert.rejects(terminated, isUnknown('HF_DB_COMMIT_UNKNOWN')),
      assert.rejects(terminatedStatement, isUnknown('HF_DB_UNREACHABLE')),
    ])
  },
)

const isUnknown = (code: Code) => (error: unknown) =>
  isHoldfastError(error, code) && error.effect === 'unknown'

// A pooler keeps its own server connection when a client disconnects.
if (access !== 'pgbouncer')
  onPostgres('a connection that reports a read-only error is discarded', async (database) => {
    const queryBackendPid = async (): Promise<unknown> =>
      (await database.query('select pg_backend_pid() as pid')).rows[0]
    const before = await queryBackendPid()
    const rejected = database.transaction(bounds, async (tx) => {
      await tx.query('set transaction read only')
      await tx.query('insert into t values (1)')
    })

    await assert.rejects(rejected, failsWith('HF_DB_READ_ONLY'))
    assert.notDeepEqual(await queryBackendPid(), before)
  })

test('postgres: callers queue for a connection when the pool is exhausted, up to their timeout', async () => {
  const connections = connectPostgres({ url: await freshPostgresUrl(), poolSize: 1 })
  const database = openDatabase(connections, world)
  const [begun, done] = [createLatch(), createLatch()]
  const holder = database.transaction(bounds, async (tx) => {
    await tx.query('select 1')
    begun.open()
    await done.opened
  })
  await begun.opened

  await assert.rejects(
    database.query('select 1', [], { timeoutMs: 30 }),
    failsWith('HF_DB_UNREACHABLE'),
  )
  const queued = database.query('select 1 as one')
  done.open()
  await holder

  assert.deepEqual((await queued).rows, [{ one: 1 }])
  await database.close()
})

test('postgres: a wrong password, a missing database and a closed port produce different errors that omit the password', async () => {
  const url = new URL(await freshPostgresUrl())
  const getErrorDetail = async (change: (url: URL) => void): Promise<string> => {
    const changed = new URL(url)
    change(changed)
    const database = openDatabase(connectPostgres({ url: changed.href }), world)
    const error = await database.query('select 1').catch((thrown: unknown) => thrown)
    assert.ok(isHoldfastError(error, 'HF_DB_UNREACHABLE'))
    assert.equal(error.effect, 'none')
    assert.ok(!error.message.includes('hunter2'))
    return error.detail
  }

  assert.match(await getErrorDetail((target) => (target.password = 'hunter2')), /password.*28P01/)
  assert.match(
    await getErrorDetail((target) => (target.pathname = '/nowhere')),
    /database does not exist.*3D000/,
  )
  assert.match(
    await getErrorDetail((target) => (target.port = '1')),
    /connection was refused.*ECONNREFUSED/,
  )
  assert.throws(
    () => connectPostgres({ url: 'postgres://u:hunter2@[' }),
    (error) => {
      return failsWith('HF_CONFIG_INVALID')(error) && !JSON.stringify(error).includes('hunter2')
    },
  )
})

onPostgres(
  'transaction-begins-with-its-key: one of fifty concurrent duplicates executes, and the others get its response',
  async (database) => {
    await migrate(database, [])
    const inboxKey = { scope: 'call:payments.authorize:orders', id: 'order-1' }
    const attempt = async (): Promise<string> =>
      database.transaction(bounds, async (tx) => {
        if (!(await claim(tx, inboxKey))) return (await findRecord(tx, inboxKey))?.body ?? 'nothing'
        await tx.query('insert into t values (1)')
        await storeResponse(tx, inboxKey, { status: 200, body: '{"paid":1}' })
        return 'executed'
      })

    const replies = await Promise.all(Array.from({ length: 50 }, attempt))

    assert.equal(replies.filter((reply) => reply === 'executed').length, 1)
    assert.equal(replies.filter((reply) => reply === '{"paid":1}').length, 49)
  },
)

onPostgres(
  'transaction-begins-with-its-key: when the first duplicate fails, the next one executes',
  async (database) => {
    await migrate(database, [])
    const inboxKey = { scope: 's', id: 'i' }
    let failures = 0
    const attempt = async (): Promise<string> =>
      database.transaction(bounds, async (tx) => {
        if (!(await claim(tx, inboxKey))) return 'replayed'
        failures += 1
        if (failures <= 3) throw new RangeError('crashed')
        return 'executed'
      })

    const results = await Promise.allSettled(Array.from({ length: 20 }, attempt))

    const values = results.map((result) =>
      result.status === 'fulfilled' ? result.value : 'failed',
    )
    assert.equal(values.filter((value) => value === 'failed').length, 3)
    assert.equal(values.filter((value) => value === 'executed').length, 1)
    assert.equal(values.filter((value) => value === 'replayed').length, 16)
  },
)
