/**
 * Tests the parts of a public API that need a database or a whole host: replayed errors, configured
 * authenticators, cursors, and text that PostgreSQL cannot store.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { configuration } from 'holdfast'
import {
  command,
  contract,
  edge,
  fetchHandler,
  mount,
  type MountedSystem,
  query,
  service,
  sql,
  system,
  withCalls,
} from 'holdfast/services'
import { apiKey } from 'holdfast/auth'
import { decodeCursor, errorBody, readPage } from 'holdfast/http'
import { jwt } from 'holdfast/jwt'
import { createTestIssuer } from 'holdfast-dev/tokens'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'

const database = sql({ migrations: new URL('../../support/access-migrations/', import.meta.url) })
const settings = configuration('auth', z.object({ SECRET: z.string(), KEY: z.string() }))
const Text = z.object({ texts: z.array(z.string()) })
const Cursor = z
  .string()
  .transform(decodeCursor)
  .pipe(z.tuple([z.iso.datetime({ offset: true }), z.int32()]))

const store = contract('store', {
  echo: query({ input: Text, output: z.unknown(), http: { route: 'POST /echo' } }),
  since: query({ input: z.object({ cursor: Cursor }), output: z.unknown() }),
})
const toStore = edge(store, { deadline: '50s', only: 'all' })
const storeService = service(store, database, {
  authorize: { echo: 'anyone' },
  handlers: {
    since: async ({ tx, input }) =>
      (await tx.query('select $1::timestamptz, $2::int', input.cursor)).rowCount,
    echo: async ({ tx, input }) => {
      if (input.texts.includes('bug')) throw new Error('a bug')
      return (await tx.query('select $1::text[], $2::jsonb', [input.texts, JSON.stringify(input)]))
        .rows
    },
  },
})

const shows = contract(
  'shows',
  {
    book: command({
      input: z.object({}),
      refuses: { full: z.object({}) },
      idempotencyKey: 'from-caller',
      http: { route: 'POST /book', errorStatus: { full: 409 } },
    }),
    list: query({
      input: z.object({ cursor: Cursor.optional() }),
      output: z.unknown(),
      http: { route: 'POST /list' },
    }),
    relay: query({
      input: z.object({ cursor: z.string() }),
      output: z.unknown(),
      http: { route: 'POST /relay' },
    }),
    forward: query({ input: Text, output: z.unknown(), http: { route: 'POST /forward' } }),
  },
  { principal: z.object({ id: z.string() }) },
)

const showService = service(shows, database, {
  uses: [toStore],
  dependencies: [settings],
  authenticate: [
    jwt({ audience: 'shows', secret: (_, use) => use(settings).SECRET }),
    apiKey({
      header: 'x-key',
      toPrincipal: ({ credential, use }) =>
        credential === use(settings).KEY ? { id: 'ada' } : undefined,
    }),
  ],
  authorize: { book: 'authenticated', list: 'anyone', relay: 'anyone', forward: 'anyone' },
  handlers: {
    book: ({ refuse, response }) => {
      response.setHeader('x-waiting', 'yes')
      return refuse.full({})
    },
    list: ({ tx, input }) =>
      readPage({
        limit: 2,
        read: async (count) => {
          const { rows } = await tx.query<{ id: number; position: string }>(
            `select id, to_json(at) as position
             from generate_series(1, 6) id, lateral (select to_timestamp(id / 3 * 1e-6) as at) show
             where (at, id) < ($1, $2) order by at desc, id desc limit $3`,
            [...(input.cursor ?? ['infinity', 0]), count],
          )
          return rows
        },
        keyOf: ({ position, id }) => [position, id],
      }),
    relay: withCalls(({ call, input }) => call(toStore.since, input)),
    forward: withCalls(({ call, input }) => call(toStore.echo, input)),
  },
})

const shop = system('shop', {
  services: [showService, storeService],
  http: {
    errorBody: errorBody(z.array(z.string()), ({ code, issues }) => [
      code,
      ...issues.map(({ path }) => path),
    ]),
  },
})

describe('a mounted API', () => {
  const SECRET = 's'.repeat(32)
  let mounted: MountedSystem
  before(async () => {
    const environment = {
      SECRET,
      KEY: 'k',
      PORT: '0',
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
      HOLDFAST_LOG_OUTPUT: 'none',
      DATABASE_URL: await freshPostgresUrl(),
    }
    mounted = await mount(shop, { environment })
  })
  after(() => mounted.drain())

  async function post(path: string, input: object, headers = {}) {
    const init = {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...headers },
      body: JSON.stringify(input),
    }
    const response = await fetchHandler(mounted.handlePublic)(
      new Request(`http://shop${path}`, init),
    )
    return {
      status: response.status,
      headers: response.headers,
      body: JSON.parse(await response.text()),
    }
  }

  test('authenticators read a configuration, and a replay has the declared body', async () => {
    const token = createTestIssuer({ system: shop, sharedSecret: SECRET }).token({ sub: 'ada' })

    const first = await post(
      '/book',
      {},
      { 'idempotency-key': 'a', authorization: `Bearer ${token}` },
    )
    const replay = await post('/book', {}, { 'idempotency-key': 'a', 'x-key': 'k' })

    assert.deepEqual([first.body, replay.body, replay.status], [['full'], ['full'], 409])
    assert.equal(replay.headers.get('idempotency-replayed'), 'true')
    assert.equal(replay.headers.get('x-waiting'), 'yes')
  })

  test('cursors visit each row once, although their times are equal or a microsecond apart', async () => {
    const pages = []
    for (let cursor; cursor !== null && pages.length < 9;) {
      const { body } = await post('/list', { cursor })
      pages.push(body.items.map(({ id }: { id: number }) => id).join())
      cursor = body.nextCursor
    }

    assert.deepEqual(pages, ['6,5', '4,3', '2,1'])
    assert.deepEqual((await post('/list', { cursor: 'x' })).body, ['HF_INPUT_INVALID', 'cursor'])
  })

  test('a cursor whose key PostgreSQL cannot convert is an invalid input, also in a callee', async () => {
    for (const path of ['/list', '/relay'])
      for (const time of ['0000-01-01T00:00:00Z', '2020-01-01T00:00:00+23:00']) {
        const cursor = Buffer.from(JSON.stringify([time, 1])).toString('base64url')
        const { status, body } = await post(path, { cursor })
        assert.deepEqual([status, body], [400, ['HF_INPUT_INVALID', 'cursor']], `${path} ${time}`)
      }
  })

  test('text that PostgreSQL rejects is an invalid input, also in a callee', async () => {
    for (const path of ['/echo', '/forward']) {
      for (const text of ['a\0', '\ud800']) {
        const { status, body } = await post(path, { texts: ['ok', text] })
        assert.deepEqual([status, body], [400, ['HF_INPUT_INVALID', 'texts.1']])
      }
    }
    assert.equal((await post('/echo', { texts: ['bug', '\0'] })).status, 500)
  })

  test('the rejection after a shutdown has the declared body', async () => {
    await mounted.drain()

    assert.deepEqual((await post('/list', {})).body, ['HF_DRAINING'])
  })
})
