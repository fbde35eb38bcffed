/**
 * Tests the provider's side of a compensation on each database engine, including its races with the
 * original call.
 */
import assert from 'node:assert/strict'
import { after, describe, test, type TestContext } from 'node:test'
import { isHoldfastError, withPrepare } from 'holdfast'
import {
  command,
  compensation,
  contract,
  edge,
  query,
  service,
  sql,
  system,
} from 'holdfast/services'
import type { Database } from '../../src/core/db/database.ts'
import type { TransactionIsolation } from '../../src/core/model/executor.ts'
import { createClient } from '../../src/calls/client/client.ts'
import { z } from 'zod'
import { purgeInboxRange } from '../../src/core/transaction/inbox-retention.ts'
import { type DatabaseEngine, engines } from '../support/databases.ts'
import { byLevel } from '../support/level.ts'
import { ManualWorld } from '../support/manual-world.ts'
import { json } from '../support/scripted-server.ts'
import {
  createDatabaseWithTables,
  createTestServer,
  type ParsedResponse,
} from '../support/test-server.ts'

const Order = z.object({ id: z.string(), count: z.int() })
const reserve = command({
  input: Order,
  output: z.object({ count: z.string().transform(Number) }),
  refuses: { tooMany: z.object({}) },
  idempotencyKey: ({ id }) => id,
  idempotencyScope: 'service',
  retention: '1h',
  http: { route: 'POST /reservations', status: 201 },
})
const inventory = contract('inventory', {
  reserve,
  release: compensation('reserve'),
  book: command({ input: Order, output: z.int(), idempotencyKey: 'from-caller' }),
  unbook: compensation('book'),
})
const wallet = contract('wallet', {
  hold: command({ input: Order, idempotencyKey: 'from-caller' }),
  unhold: compensation('hold'),
})
const funds = edge(wallet, { only: 'all', deadline: '30s' })
const migrations = new URL('file:///nowhere/')
const walletService = service(wallet, sql({ migrations }), {
  handlers: { hold: () => {}, unhold: () => {} },
})

/** Functions that a test sets to pause or fail a handler at the named point. */
type Hooks = Partial<Record<'reserve' | 'release' | 'beforeHold' | 'beforeUnhold', () => unknown>>

/** Each effect inserts a row, so that repeated and unmatched effects are visible. */
const INSERT = 'insert into entry (count) values ($1)'

function declareInventory(isolation: TransactionIsolation, hooks: Hooks, outputs: unknown[]) {
  return service(inventory, sql({ migrations, isolation }), {
    uses: [funds],
    authorize: { reserve: 'anyone' },
    handlers: {
      reserve: async ({ tx, input, refuse }) => {
        await tx.query(INSERT, [input.count])
        await hooks.reserve?.()
        return input.count > 9 ? refuse.tooMany({}) : { count: String(input.count) }
      },
      release: async ({ tx, output }) => {
        outputs.push(output)
        await tx.query(INSERT, [-output.count])
        await hooks.release?.()
      },
      book: withPrepare(
        async ({ call, input }) => {
          await hooks.beforeHold?.()
          await call(funds.hold, input)
        },
        async ({ tx, input }) => {
          await tx.query(INSERT, [input.count])
          return input.count
        },
      ),
      unbook: withPrepare(
        async ({ call, input, output }) => {
          outputs.push(output)
          await hooks.beforeUnhold?.()
          await call(funds.unhold, input)
        },
        async ({ tx, output }) => void (await tx.query(INSERT, [-output])),
      ),
    },
  })
}

const databases = new Map<DatabaseEngine, Database>()
after(() => Promise.all([...databases.values()].map((database) => database.close())))

/** Returns the database that the tests on this engine share, without rows. */
async function emptyDatabase(engine: DatabaseEngine): Promise<Database> {
  const database =
    databases.get(engine) ??
    (await createDatabaseWithTables(engine, 'create table entry (n serial, count int)'))
  databases.set(engine, database)
  for (const table of ['entry', 'hf.inbox']) await database.query(`delete from ${table}`)
  return database
}

async function start(
  t: TestContext,
  engine: DatabaseEngine,
  isolation: TransactionIsolation = 'read committed',
) {
  const database = await emptyDatabase(engine)
  const hooks: Hooks = {}
  const outputs: unknown[] = []
  const provider = declareInventory(isolation, hooks, outputs)
  const declared = {
    service: provider,
    system: system('shop', { services: [provider, walletService] }),
  }
  const downstream: (readonly [string, string | undefined])[] = []
  /** Uses a new server each time, so that admission control has no history. */
  const send = async (
    name: string,
    count = 2,
    { id = 'a', caller = 'orders' } = {},
  ): Promise<ParsedResponse> => {
    const server = createTestServer(database, declared)
    await server.network.listen({ host: 'wallet', port: 1 }, (request) => {
      downstream.push([request.path, request.headers['idempotency-key']])
      return json(200, null)(request)
    })
    const headers = {
      'idempotency-key': id,
      'holdfast-caller': caller,
      'holdfast-deadline-ms': '60000',
    }
    return server.send({ path: `/inventory/${name}`, body: { id, count }, headers })
  }
  const entries = async (): Promise<readonly number[]> =>
    (await database.query<{ count: number }>('select count from entry order by n')).rows.map(
      ({ count }) => count,
    )
  const blocked = Promise.withResolvers<void>()
  const transact = database.transaction.bind(database)
  t.mock.method(database, 'transaction', (...args: Parameters<typeof transact>) =>
    transact(...args).catch((error: unknown) => {
      if (isHoldfastError(error, 'HF_IDEMPOTENCY_KEY_IN_PROGRESS')) blocked.resolve()
      throw error
    }),
  )
  const untilBlocked = (): Promise<void> => blocked.promise
  return { database, hooks, outputs, downstream, send, entries, untilBlocked }
}

/** Makes the next run of a hook wait until the test resumes it. */
function pause(hooks: Hooks, name: keyof Hooks) {
  const reached = Promise.withResolvers<void>()
  const resumed = Promise.withResolvers<void>()
  hooks[name] = async () => {
    hooks[name] = () => {}
    reached.resolve()
    await resumed.promise
  }
  return {
    reached: reached.promise,
    resume: resumed.resolve,
    fail: () => resumed.reject(new Error('failed')),
  }
}

function assertCanceled({ json: problem }: ParsedResponse, effect = 'none'): void {
  assert.deepEqual([problem['code'], problem['effect']], ['HF_IDEMPOTENCY_KEY_CANCELLED', effect])
}

const fail = (): never => assert.fail('injected failure')

for (const engine of engines) {
  describe(`${engine.name}: a compensation`, () => {
    test('undoes a successful call once, and the key never replays as a success', async (t) => {
      const { send, entries, outputs } = await start(t, engine)
      await send('reserve')

      const responses = [await send('release'), await send('release')]

      assert.deepEqual(
        responses.map(({ status, headers }) => [status, headers['idempotency-replayed']]),
        [
          [200, undefined],
          [200, 'true'],
        ],
      )
      assertCanceled(await send('reserve'))
      assert.deepEqual(outputs, [{ count: 2 }])
      assert.deepEqual(await entries(), [2, -2])
    })

    test('cancels a call that it overtakes, and undoes nothing after a business error', async (t) => {
      const { send, entries } = await start(t, engine)
      assert.equal((await send('reserve', 10, { id: 'b' })).json['refusal'], 'tooMany')

      assert.equal((await send('release')).status, 200)
      assert.equal((await send('release', 10, { id: 'b' })).status, 200)

      assertCanceled(await send('reserve'))
      assert.deepEqual(await entries(), [])
    })

    test('with a different input leaves the call and its own compensation intact', async (t) => {
      const { send, entries, downstream } = await start(t, engine)
      await send('reserve')
      await send('book')

      assert.equal((await send('release', 3)).status, 200)
      assert.equal((await send('unbook', 3)).status, 422)

      assert.equal((await send('reserve')).status, 201)
      assert.equal(downstream.length, 1)
      await send('release')
      assert.deepEqual(await entries(), [2, 2, -2])
    })

    test("cannot undo another caller's call by using its key", async (t) => {
      const { send, entries } = await start(t, engine)
      await send('book')

      await send('unbook', 2, { caller: 'other' })

      assert.equal((await send('book')).status, 200)
      assert.deepEqual(await entries(), [2])
    })

    test('whose handler fails changes nothing and can be retried', async (t) => {
      const { send, entries, hooks } = await start(t, engine)
      await send('reserve')
      hooks.release = fail

      assert.equal((await send('release')).status, 500)
      hooks.release = () => {}
      await send('release')

      assert.deepEqual(await entries(), [2, -2])
    })

    test('fails without losing the call if the stored output no longer fits its schema', async (t) => {
      const { send, entries, database } = await start(t, engine)
      await send('reserve')
      await database.query(`update hf.inbox set response = '{}'`)

      assert.equal((await send('release')).json['code'], 'HF_HANDLER_FAILED')
      await database.query(`update hf.inbox set response = '{"count":"2"}'`)
      await send('release')

      assert.deepEqual(await entries(), [2, -2])
    })

    test('restarts the retention, and undoes a new call once the key has expired', async (t) => {
      const { send, entries, database } = await start(t, engine)
      const waitAndPurge = async (): Promise<void> => {
        await database.query(`update hf.inbox set created_at = created_at - interval '40 minutes'`)
        await purgeInboxRange(database, inventory, 0)
      }
      await send('reserve')
      await waitAndPurge()
      await send('release')

      await waitAndPurge()
      assertCanceled(await send('reserve'))
      await waitAndPurge()
      await send('reserve')
      await send('release')

      assert.deepEqual(await entries(), [2, -2, 2, -2])
    })
  })

  describe(`${engine.name}: a compensation's prepare phase`, () => {
    test('runs after the key is canceled, and again until it has succeeded', async (t) => {
      const { send, entries, hooks, outputs } = await start(t, engine)
      await send('book')
      hooks.beforeUnhold = fail

      assert.equal((await send('unbook')).status, 500)
      assertCanceled(await send('book'))
      hooks.beforeUnhold = () => {}
      await send('unbook')
      await send('unbook')

      assert.deepEqual(outputs, [2, 2])
      assert.deepEqual(await entries(), [2, -2])
    })

    test("cancels the downstream key of an original's prepare phase that is still running", async (t) => {
      const { send, entries, hooks, outputs, downstream } = await start(t, engine)
      const original = pause(hooks, 'beforeHold')
      const booking = send('book')
      await original.reached

      assert.equal((await send('unbook')).status, 200)
      original.resume()

      assertCanceled(await booking, 'unknown')
      const key = downstream[0]?.[1] ?? assert.fail()
      assert.deepEqual(downstream, [
        ['/wallet/unhold', key],
        ['/wallet/hold', key],
      ])
      assert.deepEqual(outputs, [undefined])
      assert.deepEqual(await entries(), [])
    })

    test('is not skipped because a compensation with another input canceled the key', async (t) => {
      const { send, downstream } = await start(t, engine)

      await send('unbook', 3)
      await send('unbook', 2)

      assert.equal(new Set(downstream.map(([, key]) => key)).size, 2)
    })
  })
}

for (const engine of engines.filter(({ isConcurrent }) => isConcurrent)) {
  for (const isolation of ['read committed', 'serializable'] as const) {
    describe(`${engine.name}, ${isolation}: a compensation`, () => {
      for (const [ending, expected] of [
        ['resume', [2, -2]],
        ['fail', []],
      ] as const) {
        test(`waits for an original in progress, and leaves the entries [${expected.join()}]`, async (t) => {
          const { send, entries, hooks, untilBlocked } = await start(t, engine, isolation)
          const original = pause(hooks, 'reserve')
          const reserving = send('reserve')
          await original.reached
          const releasing = send('release')
          await Promise.race([untilBlocked(), releasing])

          original[ending]()
          await reserving

          assert.equal((await releasing).status, 200)
          assertCanceled(await send('reserve'))
          assert.deepEqual(await entries(), expected)
        })
      }

      test('waits for its own duplicate, and does not undo twice', async (t) => {
        const { send, entries, hooks, untilBlocked } = await start(t, engine, isolation)
        await send('reserve')
        const paused = pause(hooks, 'release')
        const first = send('release')
        await paused.reached
        const second = send('release')
        await Promise.race([untilBlocked(), second])

        paused.resume()

        assert.deepEqual([(await first).status, (await second).status], [200, 200])
        assert.deepEqual(await entries(), [2, -2])
      })

      test('leaves no effect when duplicates of both calls race', async (t) => {
        const { send, entries } = await start(t, engine, isolation)
        const race = async (id: string, names: readonly string[]): Promise<void> => {
          const responses = await Promise.all(names.map((name) => send(name, 2, { id })))
          const isCompensated = responses.some(
            ({ status }, at) => status === 200 && /release|unbook/.test(names[at] ?? ''),
          )
          // Like any caller, this one retries after a conflict.
          if (!isCompensated) await race(id, names)
        }

        for (let round = 0; round < byLevel({ push: 4, full: 15 }); round += 1) {
          await Promise.all([
            race(`r${round}`, ['reserve', 'release', 'reserve', 'release']),
            race(`b${round}`, ['book', 'unbook', 'book', 'unbook']),
          ])
        }

        assert.equal(
          (await entries()).reduce((sum, count) => sum + count, 0),
          0,
        )
      })
    })
  }
}

test("a compensation without the caller's key is not sent", async () => {
  const call = createClient({ world: new ManualWorld(), resolve: () => assert.fail() })

  await assert.rejects(call(funds.unhold, { id: 'a', count: 1 }), {
    code: 'HF_IDEMPOTENCY_KEY_MISSING',
  })
})

test('a compensation inherits the key and retention, but not the route or business errors', () => {
  const { compensates, idempotencyKey, retentionMs, http, refuses } = inventory.release

  assert.deepEqual(
    [compensates, idempotencyKey, retentionMs, http, refuses],
    ['reserve', reserve.idempotencyKey, 3_600_000, undefined, {}],
  )
})

test('an invalid compensation is rejected when the contract is declared', () => {
  const undo = compensation('target')
  const cases = [
    [{ undo }, /not in the contract/],
    [{ undo: compensation('constructor') }, /not in the contract/],
    [{ target: command({ input: Order }), undo }, /no idempotencyKey/],
    [{ target: query({ input: Order, output: Order }), undo }, /kind 'query'/],
    [{ reserve, target: compensation('reserve'), undo }, /kind 'compensation'/],
    [{ target: reserve, undo, again: undo }, /so does 'again'/],
  ] as const

  // The cast stands for a program that is not type-checked.
  for (const [operations, message] of cases)
    assert.throws(() => contract('a', operations as never), {
      code: 'HF_DECLARATION_INVALID',
      message,
    })
})
