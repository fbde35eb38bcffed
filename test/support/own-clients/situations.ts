/**
 * One table of situations in which code outlives or surrounds its transaction. Each runs with every client, in a job
 * and in `respondOnce`, with `db` as the client and as a function, and with each way of issuing a statement.
 *
 * Invariant: a write commits once or not at all, and the reported outcome is true.
 *
 * It imports only the public API, because the check of the packages also runs it with older versions of the libraries.
 */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { randomUUID } from 'node:crypto'
import { after, describe, mock, test } from 'node:test'
import { job, startWorker, type TransactionFunction } from 'holdfast'
import { Hono } from 'hono'
import pg from 'pg'
import { nest, type OpenClient, ORDERS, type OwnClient } from './own-client.ts'

/** What a situation's callback can do. */
interface Actions {
  /** Inserts an order. Its ID must be stored once if the transaction is reported as committed. */
  readonly write: (id: string) => Promise<unknown>
  /** Like `write`, for work whose end the callback does not wait for. It may also be missing. */
  readonly writeOptional: (id: string) => Promise<unknown>
  readonly run: (text: string) => Promise<unknown>
  readonly nest: (work: (nested: Actions) => Promise<unknown>) => Promise<unknown>
  /** Starts work without waiting for it. The check does wait. */
  readonly detach: (work: Promise<unknown>) => Promise<unknown>
  /** Lets the transaction time out, and resolves after its outcome has been reported. */
  readonly timeOut: () => Promise<void>
  /** Resolves after the outcome has been reported. */
  readonly reported: Promise<void>
  /** Counts the calls of the callback, from 1. */
  readonly call: number
}

interface Situation {
  /** `either` depends on the order of the statements. */
  readonly outcome: 'committed' | 'failed' | 'either'
  /** True if the outcome is that only with a library that has nested transactions of its own. */
  readonly needsNesting?: true
  readonly failsCommit?: true
  readonly work: (actions: Actions) => Promise<unknown>
}

/** It opens a nested transaction, so nothing commits if it is still running at the callback's return. */
const NESTING_WAY = '`batchInsert`'

const ignore = (): void => undefined

/** Continues after errors, as a loop over many items may. */
async function writeSeveral({ writeOptional }: Actions, count = 6): Promise<void> {
  for (let index = 0; index < count; index += 1) await writeOptional(`loop ${index}`).catch(ignore)
}

async function rejectAfter(work: Promise<unknown>): Promise<never> {
  await work
  throw new RangeError('no stock')
}

async function writeAroundTimeout({ write, timeOut }: Actions): Promise<void> {
  await write('before')
  await timeOut()
  await write('after')
}

const SITUATIONS: Readonly<Record<string, Situation>> = {
  'no fault': { outcome: 'committed', work: ({ write }) => Promise.all([write('a'), write('b')]) },
  'a timeout': { outcome: 'failed', work: (a) => a.detach(writeAroundTimeout(a)) },
  'a timeout in a nested transaction': {
    outcome: 'failed',
    work: (a) => a.detach(a.nest(writeAroundTimeout)),
  },
  'a sibling that rejects during a write': {
    outcome: 'failed',
    work: (a) => Promise.all([a.detach(writeSeveral(a)), rejectAfter(a.run('select 1'))]),
  },
  'a sibling that rejects before a write': {
    outcome: 'failed',
    work: (a) =>
      Promise.all([
        a.detach(a.reported.then(() => a.write('late'))),
        rejectAfter(a.write('early')),
      ]),
  },
  'a sibling that rejects during a nested transaction': {
    outcome: 'failed',
    work: (a) => Promise.all([a.detach(a.nest(writeSeveral)), rejectAfter(a.run('select 1'))]),
  },
  'unawaited work': {
    outcome: 'committed',
    async work(a) {
      await a.write('awaited')
      void a.detach(writeSeveral(a, 10))
    },
  },
  'unawaited work, and a conflict at the first commit': {
    outcome: 'committed',
    failsCommit: true,
    async work(a) {
      await a.write('awaited')
      if (a.call > 1) return
      await a.run(`insert into orders (id) values ('conflict')`)
      // These belong to a transaction that has failed, so they must be missing.
      void a.detach(
        writeSeveral({ ...a, writeOptional: (id) => a.writeOptional(`undone ${id}`) }, 10),
      )
    },
  },
  // One of these lengths puts the error between Holdfast's last statement and the COMMIT.
  ...Object.fromEntries(
    [1, 2, 3, 4].map((count) => [
      `unawaited work that fails after ${count} statements`,
      {
        outcome: 'either',
        async work(a) {
          await a.write('awaited')
          const work = async (): Promise<void> => {
            for (let index = 0; index < count; index += 1) await a.run('select 1')
            await a.run('select 1 / 0')
          }
          void a.detach(work())
        },
      } satisfies Situation,
    ]),
  ),
  'a nested transaction that rolls back': {
    outcome: 'committed',
    async work(a) {
      await a.nest((nested) => rejectAfter(nested.writeOptional('undone'))).catch(ignore)
      await a.nest((nested) => nested.write('kept'))
    },
  },
  'a nested transaction that is still open at the return': {
    outcome: 'failed',
    needsNesting: true,
    async work(a) {
      const written = Promise.withResolvers<unknown>()
      const nested = a.nest((inner) =>
        inner
          .write('half')
          .then(written.resolve)
          .then(() => a.reported),
      )
      await Promise.race([written.promise, a.detach(nested)])
    },
  },
  'an unawaited nested transaction that rolls back': {
    outcome: 'either',
    async work(a) {
      await a.write('awaited')
      void a.detach(a.nest((nested) => rejectAfter(writeSeveral(nested, 1))))
    },
  },
}

const SCHEMA = `${ORDERS};
  create function conflict() returns trigger language plpgsql as 'begin raise serialization_failure; end';
  create constraint trigger conflict after insert on orders initially deferred
    for each row when (new.id = 'conflict') execute function conflict()`

const COUNT = `select id, count(*)::int from orders where starts_with(id, $1) group by id`

/** Runs a callback in one of Holdfast's transactions, and returns whether that was reported as committed. */
type Entry = (
  db: object,
  work: (tx: unknown, expire: () => void) => Promise<unknown>,
  isTimed: boolean,
) => Promise<boolean>

const ambient = new AsyncLocalStorage<{ tx: unknown }>()

/** Keeps the transaction as nestjs-cls does. Its code falls back to the client as soon as the callback has ended. */
function toFunction(own: OpenClient): TransactionFunction<unknown> {
  return (work) =>
    own.begin((tx) => {
      const store = { tx }
      return ambient.run(store, work, tx, own.db).finally(() => (store.tx = undefined))
    })
}

/**
 * `url` leads to an empty database. Without `isExhaustive`, each client meets each situation once. The ways, the entry
 * points and the forms of `db` then take turns.
 */
export async function testSituations(
  clients: readonly OwnClient[],
  url: string,
  isExhaustive: boolean,
): Promise<void> {
  const pool = new pg.Pool({ connectionString: url, max: 1 })
  await pool.query(SCHEMA)
  let currentDb: object = pool
  let body: (transaction: Function) => Promise<void>
  const runner = job({
    name: 'runner',
    db: () => currentDb,
    run: ({ transaction }) => body(transaction),
  })
  const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
  const worker = await startWorker({ jobs: [runner], environment, lease: '5m' })

  const entries: Readonly<Record<string, Entry>> = {
    async 'a job'(db, work, isTimed) {
      const { promise, resolve } = Promise.withResolvers<boolean>()
      currentDb = db
      body = (transaction) =>
        transaction(({ tx }: { tx: unknown }) => work(tx, ignore), {
          timeout: isTimed ? '60ms' : '60s',
        }).then(
          () => resolve(true),
          () => resolve(false),
        )
      await worker.jobs.enqueue(runner, undefined)
      return promise
    },
    async respondOnce(db, work) {
      // The limit of a route is fixed, so the test fires its timer.
      const { mock: timers } = mock.method(globalThis, 'setTimeout')
      const expire = (): void =>
        timers.calls
          .findLast(({ arguments: [, ms = 0] }) => ms > 6_000 && ms < 30_000 && ms % 1 !== 0)
          ?.arguments[0]()
      const app = new Hono().onError((_, c) => c.body(null, 500))
      app.post('/', (c) =>
        worker.respondOnce(c, { db, caller: 'ada' }, async ({ tx }) => {
          await work(tx, expire)
          return { status: 201 }
        }),
      )
      const headers = { 'idempotency-key': randomUUID() }
      const { status } = await app.request('/', { method: 'POST', headers })
      timers.restore()
      return status === 201
    },
  }

  async function check(
    own: OpenClient,
    wayName: string,
    name: string,
    entry: Entry,
    isFunction: boolean,
  ) {
    const { outcome, needsNesting, work } = SITUATIONS[name] ?? assert.fail()
    const way = own.ways[wayName] ?? assert.fail()
    const isEither =
      outcome === 'either' ||
      (needsNesting && own.nest === undefined) ||
      (name.startsWith('unawaited') && wayName === NESTING_WAY)
    const prefix = randomUUID()
    const reported = Promise.withResolvers<void>()
    const required = new Set<string>()
    const detached: Promise<unknown>[] = []
    let call = 0
    const actionsOf = (current: () => unknown, expire: () => void): Actions => ({
      async write(id) {
        required.add(prefix + id)
        return way(current(), prefix + id)
      },
      writeOptional: async (id) => way(current(), prefix + id),
      run: async (text) => own.run(current(), text),
      nest: async (inner) =>
        nest(own, current(), async (tx) => void (await inner(actionsOf(() => tx, expire)))),
      detach: (started) => (detached.push(started.catch(ignore)), started),
      timeOut: () => (expire(), reported.promise),
      reported: reported.promise,
      call,
    })

    const hasCommitted = await entry(
      isFunction ? toFunction(own) : own.db,
      (tx, expire) => {
        call += 1
        return work(actionsOf(() => (isFunction ? ambient.getStore()?.tx : tx), expire))
      },
      name.includes('timeout'),
    )
    // The pool has one connection, so this waits for the rollback. What follows may then meet the next caller.
    await own.begin(async (tx) => void (await own.run(tx, 'select 1')))
    reported.resolve()
    await Promise.all([
      ...detached,
      own.begin(async (tx) => void (await own.run(tx, 'select 1'))).then(ignore, ignore),
    ])

    const { rows } = await pool.query<{ id: string; count: number }>(COUNT, [prefix])
    if (!isEither) assert.equal(hasCommitted, outcome === 'committed')
    const wrong = rows.filter(
      ({ id, count }) => !hasCommitted || count > 1 || id.includes('undone'),
    )
    assert.deepEqual(wrong, [])
    if (hasCommitted)
      for (const id of required)
        assert.ok(
          rows.some((row) => row.id === id),
          `${id} is missing`,
        )
  }

  const combinations = Object.entries(entries).flatMap(([entryName, entry]) =>
    [false, true].map((isFunction) => ({ entryName, entry, isFunction })),
  )

  const select = <T>(items: readonly T[], turn: number): readonly T[] =>
    items.filter((_, index) => isExhaustive || index === turn % items.length)

  describe('situations', () => {
    after(() => Promise.all([worker.drain(), pool.end()]))

    for (const [clientIndex, client] of clients.entries())
      describe(client.name, async () => {
        const own = await client.open(url, { poolSize: 1 })
        after(() => own.close())

        const ways = Object.keys(own.ways)
        // The pool has one connection, so nothing could follow a leak.
        const situations = Object.entries(SITUATIONS).filter(
          ([, { failsCommit }]) => failsCommit !== true || own.leaksAfterFailedCommit !== true,
        )
        for (const [index, [name]] of situations.entries())
          for (const wayName of select(ways, index))
            for (const { entryName, entry, isFunction } of select(
              combinations,
              clientIndex + index,
            ))
              test(`${name}, with ${wayName} in ${entryName}${isFunction ? ' and a function' : ''}`, () =>
                check(own, wayName, name, entry, isFunction))
      })
  })
}
