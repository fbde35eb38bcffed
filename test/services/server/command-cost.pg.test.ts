/**
 * Lists the statements, round trips and commits of each kind of command, so that an added one fails
 * a test. Each string is one round trip.
 */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { after, test } from 'node:test'
import type { SqlExecutor } from 'holdfast'
import {
  client,
  command,
  contract,
  edge,
  type Service,
  service,
  sql,
  system,
} from 'holdfast/services'
import { sharded } from 'holdfast/sharding'
import { createClient } from '../../../src/calls/client/client.ts'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { z } from 'zod'
import { assembleHost } from '../../../src/serve/assemble-host.ts'
import type { ConnectionPool } from '../../../src/core/db/connection.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { postgres } from '../../support/databases.ts'
import { recordRoundTrips } from '../../support/round-trips.ts'

const shape = {
  input: z.object({ customer: z.string(), isRefused: z.boolean().default(false) }),
  refuses: { full: z.object({}) },
}
const carts = contract('carts', {
  add: command({ ...shape, idempotencyKey: 'from-caller' }),
  touch: command(shape),
})
const cartsEdge = edge(carts, { only: 'all', deadline: '30s' })
const migrations = new URL('file:///nowhere/')

async function add<Refusal>(context: {
  readonly tx: SqlExecutor
  readonly input: { readonly customer: string; readonly isRefused: boolean }
  readonly refuse: { readonly full: (data: Record<string, never>) => Refusal }
}): Promise<Refusal | undefined> {
  await context.tx.query('insert into line (customer) values ($1)', [context.input.customer])
  return context.input.isRefused ? context.refuse.full({}) : undefined
}

const handlers = { add, touch: add }

/** Returns a short name for a statement. An unexpected one keeps its text. */
function nameOf(text: string): string {
  const tag = /\/\* hf:([\w-]+) \*\//.exec(text)?.[1]
  if (text.includes('try_hold_bucket')) return 'bind-key'
  if (text.includes('do update set status')) return 'update hf.inbox'
  const insert = /^\s*insert into ([\w.]+)/.exec(text)?.[1]
  if (tag !== undefined && insert !== undefined) return `${tag} and insert ${insert}`
  return tag ?? (insert && `insert ${insert}`) ?? /^(?:begin|savepoint)/.exec(text)?.[0] ?? text
}

/** Starts a host, and records the round trips of its requests but not of its background work. */
async function start(declared: Service) {
  const inRequest = new AsyncLocalStorage<true>()
  const trips: string[][] = []
  const connect = async (): Promise<ConnectionPool> => {
    const inner = await postgres.fresh()
    const recorded = recordRoundTrips(inner)
    const acquire: ConnectionPool['acquire'] = async (waitMsMax) => {
      if (inRequest.getStore() === undefined) return inner.acquire(waitMsMax)
      const connection = await recorded.pool.acquire(waitMsMax)
      const release: typeof connection.release = (options) => {
        trips.push(...recorded.take())
        connection.release(options)
      }
      return { ...connection, release }
    }
    return { ...recorded.pool, acquire }
  }
  const connections = await connect()
  const network = httpNetwork()
  const world = nodeWorld(network)
  const shards =
    declared.db.sharding &&
    new Map([
      ['a', connections],
      ['b', await connect()],
    ])
  const host = assembleHost({
    service: declared,
    system: system('shop', {
      services: [declared],
      clients: [client('web', { uses: [cartsEdge] })],
    }),
    world,
    connections,
    ...(shards && { shards }),
    migrations: [
      {
        number: 1,
        name: 'tables',
        sql: 'create table line (customer text, id uuid default gen_random_uuid(), primary key (customer, id))',
      },
    ],
    resolve: () => '',
    onTelemetry: () => {},
  })
  await host.start()
  const listener = await network.listen({ host: '127.0.0.1', port: 0 }, (request) =>
    inRequest.run(true, () => host.handle(request)),
  )
  after(async () => {
    await Promise.all([listener.close(), host.drain()])
    await network.close()
  })
  const call = createClient({
    world,
    name: 'web',
    resolve: () => listener.origin,
  })
  return {
    database: openDatabase(connections, world),
    call,
    async costOf(send: () => Promise<unknown>): Promise<readonly string[]> {
      trips.length = 0
      await send()
      return trips.map((texts) => texts.map(nameOf).join(', '))
    },
  }
}

const plain = await start(service(carts, sql({ migrations }), { handlers }))
const serializable = await start(
  service(carts, sql({ migrations, isolation: 'serializable' }), { handlers }),
)
const byCustomer = ({ input }: { readonly input: { readonly customer: string } }): string =>
  input.customer
const onShards = await start(
  service(
    carts,
    sharded(sql({ migrations }), { tables: { line: 'customer' }, shards: ['a', 'b'] }),
    {
      shardBy: { add: byCustomer, touch: byCustomer },
      handlers,
    },
  ),
)

const ada = { customer: 'ada' }
const refused = { ...ada, isRefused: true }

test('a new command writes its inbox row once, with COMMIT, and its duplicate only reads it', async () => {
  const send = () => plain.call(cartsEdge.add, ada, { idempotencyKey: 'k' })

  assert.deepEqual(await plain.costOf(send), [
    'begin, lock-key, find-key',
    'insert line',
    'insert hf.inbox, commit',
  ])
  assert.deepEqual(await plain.costOf(send), ['begin, lock-key, find-key', 'commit'])
})

test('a business error rolls back, and a second transaction stores it', async () => {
  assert.deepEqual(await plain.costOf(() => plain.call.outcome(cartsEdge.add, refused)), [
    'begin, lock-key, find-key',
    'insert line',
    'rollback',
    'begin, lock-key, insert hf.inbox',
    'commit',
  ])
})

test('a command without a key adds nothing to its handler but BEGIN and COMMIT', async () => {
  assert.deepEqual(await plain.costOf(() => plain.call(cartsEdge.touch, ada)), [
    'begin, insert line',
    'commit',
  ])
  assert.deepEqual(await plain.costOf(() => plain.call.outcome(cartsEdge.touch, refused)), [
    'begin, insert line',
    'rollback',
    'begin, select 1, commit',
  ])
})

test('a serializable command inserts its row first, and uses a savepoint', async () => {
  assert.deepEqual(await serializable.costOf(() => serializable.call(cartsEdge.add, ada)), [
    'begin, lock-key and insert hf.inbox',
    'savepoint, insert line',
    'update hf.inbox, commit',
  ])
})

test("a sharded command adds only its fence, and a caller's key one more statement", async () => {
  const { call } = onShards
  const transaction = [
    'begin, enter-bucket, lock-key, find-key',
    'insert line',
    'insert hf.inbox, commit',
  ]

  assert.deepEqual(await onShards.costOf(() => call(cartsEdge.add, ada)), transaction)
  assert.deepEqual(await onShards.costOf(() => call(cartsEdge.add, ada, { idempotencyKey: 'k' })), [
    'bind-key',
    ...transaction,
  ])
})

/** Makes a call, and returns the kind of its inbox row. */
async function kindOfLast(options: { readonly idempotencyKey?: string }): Promise<unknown> {
  await plain.call(cartsEdge.add, ada, options)
  const { rows } = await plain.database.query(
    `select name from (select kind from hf.inbox order by created_at desc limit 1) as last,
         unnest(array['call:carts.add', 'call:carts.add:transient']) as name where kind = hf.inbox_kind(name)`,
  )
  return rows[0]?.['name']
}

test('the random key of a single call is stored as transient, and a chosen key is not', async () => {
  assert.equal(await kindOfLast({}), 'call:carts.add:transient')
  assert.equal(await kindOfLast({ idempotencyKey: 'chosen' }), 'call:carts.add')
})

test('an inbox row with a short response takes less than 150 bytes, with its index entry', async () => {
  const { call, database } = plain
  await database.query('truncate hf.inbox')
  await call(cartsEdge.add, { ...ada, isRefused: false })
  await database.query(
    `insert into hf.inbox (id, kind, status, fingerprint, response)
     select gen_random_uuid(), kind, status, fingerprint, '{"balance":12345}'
     from hf.inbox, generate_series(1, 20000)`,
    [],
    { timeoutMs: 30_000 },
  )

  const { rows } = await database.query(
    `select pg_total_relation_size('hf.inbox') / 20000.0 as size`,
  )

  assert.ok(Number(rows[0]?.['size']) < 150, String(rows[0]?.['size']))
})
