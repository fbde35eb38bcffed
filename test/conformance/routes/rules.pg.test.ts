/** The rules of `respondOnce`, on PostgreSQL with `pg` and with an ORM. */
import assert from 'node:assert/strict'
import { hash, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { connect as connectSocket, createServer } from 'node:net'
import { after, describe, test } from 'node:test'
import express, { type Response } from 'express'
import { connect, job, type RespondOnceOptions, type RouteResponse } from 'holdfast'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'
import { transact } from '../../support/own-clients/transact.ts'
import {
  type App,
  listening,
  type Received,
  send,
  serveExpress,
} from '../../support/idempotent-routes.ts'
import { CLIENTS } from '../../support/own-clients/clients.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { convertOldRows } from '../../support/old-rows.ts'
import { startRoute } from './single-route.ts'

const receipt = job({ name: 'receipt', input: z.string() })

const outcomeOf = ({ status, isReplayed }: Received): string =>
  `${status}${isReplayed ? ' replayed' : ''}`

/** Calls `runOnce` with a new client, as a process that has just started does. */
const isReplayedIn = (db: object, key: string): Promise<boolean> =>
  transact(db, async (tx) => {
    const client = connect({ environment: {} }).in(Object(tx))
    return (await client.runOnce(key, async () => null)).isReplayed
  })

/** Starts a proxy that can cut a connection after the server has committed. */
async function startProxy(url: string) {
  const target = new URL(url)
  const { port, hostname } = target
  let isArmed = false
  const server = createServer((client) => {
    const upstream = connectSocket(Number(port), hostname)
    client.on('data', (chunk) => {
      if (!isArmed || !/commit;?\0/i.test(String(chunk))) return
      isArmed = false
      upstream.unpipe(client).once('data', () => client.destroy())
      upstream.resume()
    })
    client.on('error', () => {}).on('close', () => upstream.destroy())
    upstream.on('error', () => client.destroy())
    client.pipe(upstream).pipe(client)
  })
  await once(server.listen(0, hostname).unref(), 'listening')
  target.port = String(Object(server.address()).port)
  return { url: target.href, loseNextCommit: () => void (isArmed = true) }
}

for (const library of CLIENTS.filter(({ name }) => ['pg', 'TypeORM'].includes(name))) {
  const url = await freshPostgresUrl()
  await queryOnce(url, 'create table orders (id text primary key)')
  const proxy = await startProxy(url)
  const own = await library.open(proxy.url)

  interface Context {
    readonly tx: unknown
    readonly res: Response
    readonly holdfast: ReturnType<typeof connect>
  }

  /** Starts a process whose route inserts an order, and then runs `finish`. */
  async function start(
    finish: (context: Context) => RouteResponse | Promise<RouteResponse> = () => ({ status: 200 }),
    options: Partial<RespondOnceOptions<object>> = {},
  ): Promise<App & { countOrders(): Promise<number> }> {
    const holdfast = connect({ environment: { DATABASE_URL: url } })
    const prefix = randomUUID()
    const app = await serveExpress((res, caller) =>
      holdfast.respondOnce(res, { db: own.db, caller, ...options }, async ({ tx }) => {
        await own.insert(tx, prefix + randomUUID())
        return finish({ tx, holdfast, res: res as Response })
      }),
    )
    return {
      origin: app.origin,
      countOrders: async () =>
        (await queryOnce(url, `select from orders where id like '${prefix}%'`)).length,
      async [Symbol.asyncDispose]() {
        await app[Symbol.asyncDispose]()
        await holdfast.close()
      },
    }
  }

  async function sendTwice(app: App): Promise<string[]> {
    const key = randomUUID()
    return [outcomeOf(await send(app, { key })), outcomeOf(await send(app, { key }))]
  }

  describe(library.name, () => {
    after(() => own.close())

    test('a job commits with the response, also in a database without any tables', async () => {
      let status = 503
      await using app = await start(async ({ tx, holdfast }) => {
        await holdfast.in(Object(tx)).jobs.enqueue(receipt, 'ada')
        return { status }
      })

      assert.deepEqual(await sendTwice(app), ['503', '503'])
      status = 201
      assert.deepEqual(await sendTwice(app), ['201', '201 replayed'])
      assert.equal((await queryOnce(url, 'select from hf.job')).length, 1)
      assert.equal(await app.countOrders(), 1)
    })

    test('concurrent duplicates in two processes take effect once', async () => {
      let runs = 0
      const finish = async ({ tx }: Context): Promise<RouteResponse> => {
        await own.run(tx, 'select pg_sleep(0.1)')
        return { status: 200, body: (runs += 1) }
      }
      await using one = await start(finish)
      await using other = await start(finish)
      const key = randomUUID()

      const all = await Promise.all(
        Array.from({ length: 12 }, (_, index) => send(index % 2 ? one : other, { key })),
      )

      assert.equal(new Set(all.map(({ status, text }) => status + text)).size, 1)
      assert.equal(all.filter(({ isReplayed }) => !isReplayed).length, 1)
      assert.equal((await one.countOrders()) + (await other.countOrders()), 1)
    })

    test('after a lost commit response, the server is asked for the outcome', async () => {
      await using app = await start(() => (proxy.loseNextCommit(), { status: 201 }))

      assert.deepEqual(await sendTwice(app), ['201', '201 replayed'])
      assert.equal(await app.countOrders(), 1)
    })

    test('a 4xx rolls back, and is stored unless it invites a retry', async () => {
      let status = 409
      await using app = await start(async ({ tx }) => {
        await Promise.resolve(own.run(tx, 'select 1 / 0')).catch(() => {})
        return { status }
      })

      assert.deepEqual(await sendTwice(app), ['409', '409 replayed'])
      status = 429
      assert.deepEqual(await sendTwice(app), ['429', '429'])
      // The transaction has been aborted, so a success would be false.
      status = 200
      assert.deepEqual(await sendTwice(app), ['500', '500'])
      assert.equal(outcomeOf(await send(app)), '500')
      assert.equal(await app.countOrders(), 0)
    })

    test('a handler cannot commit by itself', async () => {
      await using app = await start(
        async ({ tx }) => (await own.run(tx, 'commit'), { status: 200 }),
      )

      assert.deepEqual(await sendTwice(app), ['500', '500'])
      assert.match((await send(app)).text, /HF_DB_OUTSIDE_TRANSACTION/)
      assert.equal(await app.countOrders(), 0)
    })

    test('a write that would commit apart from the response is refused', async () => {
      for (const write of [
        () => own.insert(undefined, 'outside'),
        ({ holdfast }: Context) => holdfast.jobs.enqueue(receipt, 'outside'),
      ]) {
        await using app = await start(async (context) => (await write(context), { status: 200 }))
        assert.match((await send(app)).text, /HF_DB_OUTSIDE_TRANSACTION/)
      }
    })

    test('a process without a worker deletes keys after 366 days', async () => {
      const [old, recent] = [randomUUID(), randomUUID()]
      await using app = await start()
      await send(app, { key: old })
      await queryOnce(url, `update hf.inbox set created_at = created_at - interval '2 days'`)
      await send(app, { key: recent })
      await queryOnce(url, `update hf.inbox set created_at = created_at - interval '365 days'`)

      await using restarted = await start()
      await send(restarted, { key: randomUUID() })

      assert.equal(outcomeOf(await send(app, { key: recent })), '200 replayed')
      assert.equal(outcomeOf(await send(app, { key: old })), '200')
    })

    test('a process that only calls `runOnce` deletes expired keys too', async () => {
      await isReplayedIn(own.db, 'old')
      await queryOnce(url, `update hf.inbox set created_at = created_at - interval '367 days'`)

      await isReplayedIn(own.db, 'recent')

      assert.deepEqual(
        [await isReplayedIn(own.db, 'recent'), await isReplayedIn(own.db, 'old')],
        [true, false],
      )
    })

    // The remaining rules do not depend on the library.
    if (library.name !== 'pg') return

    test("a key is compared across the values of a router's mount path", async (t) => {
      const holdfast = connect({ environment: { DATABASE_URL: url } })
      t.after(() => holdfast.close())
      const options = { db: own.db, caller: 'ada' }
      const router = express
        .Router()
        .post('/orders', (_req, res) => holdfast.respondOnce(res, options, () => ({ status: 200 })))
        .post('/hook', (_req, res) =>
          holdfast.respondOnce(res, { ...options, key: 'e' }, () => ({ status: 200 })),
        )
      const server = express().use(express.json()).use('/shops/:id', router)
      await using app = await listening(server.listen(0, '127.0.0.1'))

      const outcomes: string[] = []
      for (const path of ['1/orders', '2/orders', '1/orders', '1/hook', '2/hook'])
        outcomes.push(outcomeOf(await send(app, { key: 'mounted', path: `/shops/${path}` })))

      assert.deepEqual(outcomes, ['200', '422', '200 replayed', '200', '200'])
      for (const path of ['/SHOPS/1/hook', '/shops/%31/hook'])
        assert.equal(outcomeOf(await send(app, { key: 'mounted', path })), '422', path)
    })

    test('a duplicate gets 409 while the original hangs, in any process', async () => {
      const [entered, released] = [
        Promise.withResolvers<void>(),
        Promise.withResolvers<RouteResponse>(),
      ]
      await using one = await start(() => (entered.resolve(), released.promise))
      await using other = await start()
      const key = randomUUID()
      const original = send(one, { key })
      await entered.promise

      const duplicates = await Promise.all([send(one, { key }), send(other, { key })])
      released.resolve({ status: 200 })

      for (const { status, headers } of duplicates)
        assert.deepEqual([status, headers.get('retry-after')], [409, '1'])
      assert.equal(outcomeOf(await original), '200')
      assert.equal(outcomeOf(await send(other, { key })), '200 replayed')
    })

    test('a request without a key runs each time, unless a key is required', async () => {
      await using optional = await start()
      await using required = await start(undefined, { requireKey: true })

      await Promise.all([send(optional), send(optional)])

      assert.equal(await optional.countOrders(), 2)
      assert.match((await send(required)).text, /"status":400.*HF_IDEMPOTENCY_KEY_MISSING/)
      assert.match((await send(optional, { key: 'a b' })).text, /HF_IDEMPOTENCY_KEY_INVALID/)
    })

    test('a quoted key can have a space, and its parameters do not make it another key', async () => {
      await using app = await start()

      for (const key of ['"a b"', '"a b";v=1', 'c', '"c";v=1']) await send(app, { key })

      assert.equal(await app.countOrders(), 2)
    })

    test('a missing caller is an error, even without a key', async () => {
      for (const caller of [undefined, null, '', 'undefined', Number.NaN, {}]) {
        await using app = await start(undefined, Object({ caller }))
        assert.match((await send(app)).text, /HF_CONFIG_INVALID/)
      }
    })

    test('a webhook takes effect once per event, whatever its body and its earlier errors', async () => {
      let status = 404
      await using app = await start(() => ({ status }), { key: 'evt_1' })
      await using withoutId = await start(undefined, { key: undefined })

      assert.equal(outcomeOf(await send(app)), '404')
      status = 200
      assert.equal(outcomeOf(await send(app)), '200')
      const redelivery = { body: '{"attempt":3}', path: '/accounts/1/orders?signature=b' }
      assert.equal(outcomeOf(await send(app, redelivery)), '200 replayed')
      assert.equal(await app.countOrders(), 1)
      assert.equal(outcomeOf(await send(withoutId, { key: 'k' })), '400')
    })

    test('bytes are compared, and an upload needs the option `body`', async () => {
      await using app = await start()
      await using described = await start(undefined, { body: { checksum: 'a' } })
      const bytes = { key: randomUUID(), type: 'application/octet-stream' }
      const upload = { key: randomUUID(), type: 'multipart/form-data; boundary=x' }

      assert.equal((await send(app, { ...bytes, body: 'a' })).status, 200)
      assert.equal((await send(app, { ...bytes, body: 'b' })).status, 422)
      assert.equal((await send(app, upload)).status, 400)
      assert.equal((await send(described, upload)).status, 200)
    })

    test('a response that could not be replayed rolls back', async () => {
      const finishes: ((context: Context) => unknown)[] = [
        () => ({ id: 7 }),
        () => ({ status: 'pending' }),
        () => new globalThis.Response('a'),
        () => ({ status: 200, headers: { location: 'a\nb' } }),
        () => ({ status: 200, body: 1n }),
        () => ({ status: 200, body: Promise.resolve(1) }),
        () => ({ status: 200, body: 'a'.repeat(2 ** 20) }),
        ({ res }) => void res.sendStatus(500),
      ]
      for (const finish of finishes) {
        await using app = await start((context) => Object(finish(context)))
        assert.equal((await send(app, { key: randomUUID() })).status, 500)
        assert.equal(await app.countOrders(), 0)
      }
    })
  })
}

// If a statement that nobody awaits fails just before the COMMIT, the server turns that into a ROLLBACK.
test('an order is acknowledged only if it is stored, wherever the error falls', async () => {
  let reads = 0
  await using app = await startRoute(async (tx) => {
    const audit = async (count: number): Promise<void> => {
      for (let read = 0; read < count; read += 1) await tx.query('select 1')
      await tx.query('select 1 / 0')
    }
    await tx.query('insert into orders values ($1)', [reads])
    audit(reads).catch(() => {})
    return { status: 201 }
  })
  const statuses = new Set<number>()

  for (; reads < 8; reads += 1) {
    const { status } = await send(app, { key: `key-${reads}` })
    const { rowCount } = await app.db.query('select from orders where id = $1', [reads])
    assert.equal(rowCount, status === 201 ? 1 : 0, `after ${reads} reads`)
    statuses.add(status)
  }

  assert.deepEqual(statuses, new Set([201, 500]))
})

test('a response without a status is an error, and rolls back', async () => {
  const responses: unknown[] = [{ body: { error: 'The credit limit is exceeded.' } }, undefined]
  await using app = await startRoute(async (tx, res) => {
    await tx.query(`insert into orders values ('refused')`)
    res.status(402)
    // The types refuse both.
    return responses.shift() as never
  })

  for (const key of ['object', 'nothing'])
    assert.match((await send(app, { key })).text, /HF_HANDLER_FAILED/)

  assert.equal((await app.db.query('table orders')).rowCount, 0)
})

const signUp = { email: 'ada@example.com', password: 'summer48213' }
const signUpRequest = { key: 'k', path: '/refunds', body: JSON.stringify(signUp) }

/** The fingerprint that version 0.3 has stored. */
const FAST_FINGERPRINT = hash(
  'sha256',
  `once:["route","/refunds","ada"]\0k${JSON.stringify(['POST', '/refunds', '', signUp])}`,
).slice(0, 32)

test('a password gets the slow hash, and a retry is still compared', async () => {
  await using app = await startRoute(() => ({ status: 201 }))

  await send(app, signUpRequest)

  const { rows } = await app.db.query(`select encode(fingerprint, 'hex') as digest from hf.inbox`)
  assert.notEqual(rows[0].digest, FAST_FINGERPRINT)
  assert.equal((await send(app, signUpRequest)).isReplayed, true)
  assert.equal(
    (await send(app, { ...signUpRequest, body: JSON.stringify({ ...signUp, password: 'other' }) }))
      .status,
    422,
  )
})

test('a key from version 0.3 is replayed, without its cookie', async () => {
  await using app = await startRoute(() => ({ status: 201 }))
  await send(app, signUpRequest)
  const stored = JSON.stringify({ headers: { 'set-cookie': 'sid=s3ss10n' }, body: '' })
  await app.db.query(`update hf.inbox set fingerprint = decode($1, 'hex'), response = $2`, [
    FAST_FINGERPRINT,
    stored,
  ])
  await convertOldRows(app.db.options.connectionString ?? assert.fail())

  const { isReplayed, headers } = await send(app, signUpRequest)

  assert.deepEqual([isReplayed, headers.getSetCookie()], [true, []])
})

test('a returned cookie is refused, and one that is set on the response is not stored', async () => {
  const headers = [{ 'Set-Cookie': 'sid=s3ss10n' }, new Headers({ 'set-cookie': 'sid=s3ss10n' })]
  await using app = await startRoute((_, res) => {
    res.cookie('sid', 's3ss10n')
    return { status: 200, headers: headers.shift() }
  })

  const statuses = []
  for (const key of ['a', 'b', 'c']) statuses.push((await send(app, { key })).status)

  assert.deepEqual(statuses, [500, 500, 200])
  assert.equal((await app.db.query(`select from hf.inbox where response ~ 's3ss10n'`)).rowCount, 0)
})
