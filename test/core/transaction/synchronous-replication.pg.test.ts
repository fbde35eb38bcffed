/**
 * With synchronous replication, nothing may be acknowledged that no standby has.
 *
 * A commit that waits for a stopped standby becomes visible on the primary when the primary restarts or the wait
 * is canceled. A retry then finds the inbox row. It must wait for the standby just as the original did.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { z } from 'zod'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { runOnce } from '../../../src/core/transaction/external-transaction.ts'
import { isHoldfastError } from '../../../src/core/base/errors/error.ts'
import { withPrepare } from '../../../src/core/model/handler.ts'
import { command, contract } from '../../../src/calls/model/contract.ts'
import { event } from '../../../src/core/model/event.ts'
import { compensation } from '../../../src/calls/model/compensation.ts'
import { service } from '../../../src/services/model/service.ts'
import { sql, type SqlExecutor } from '../../../src/core/model/executor.ts'
import { system } from '../../../src/services/model/system.ts'
import { subscribe } from '../../../src/core/model/subscription.ts'
import { subscribeBatch } from '../../../src/core/model/batch-subscription.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { BATCH_MEDIA_TYPE, writeEnvelopes } from '../../../src/core/events/envelope/envelope.ts'
import { deleteAndFetch } from '../../../src/core/events/outbox/reader.ts'
import { incomingRequest, createTestContext } from '../../support/event-world.ts'
import { eventually } from '../../support/eventually.ts'
import { queryOnce, startCluster } from '../../support/postgres-cluster.ts'
import { createServiceServer } from '../../support/service-server.ts'

const Item = z.object({ id: z.string() })
const keyed = command({ input: Item, idempotencyKey: ({ id }) => id })
const feed = contract('feed', {
  plain: event({ payload: Item }),
  prepared: event({ payload: Item }),
  batched: event({ payload: Item }),
})
const store = contract('store', { plain: keyed, prepared: keyed, undo: compensation('plain') })
const db = sql({ migrations: new URL('file:///nowhere/') })
const save = async (tx: SqlExecutor, id: string): Promise<void> => {
  await tx.query('insert into item values ($1)', [id])
}
const nothing = async (): Promise<void> => {}
const storeService = service(store, db, {
  handlers: {
    plain: ({ tx, input }) => save(tx, input.id),
    undo: nothing,
    prepared: withPrepare(nothing, ({ tx, input }) => save(tx, input.id)),
  },
  subscriptions: [
    subscribe(feed.plain, ({ tx, id }) => save(tx, id)),
    subscribe(
      feed.prepared,
      withPrepare(nothing, ({ tx, id }) => save(tx, id)),
    ),
    subscribeBatch(feed.batched, async ({ tx, events }) => {
      await Promise.all(events.map(({ id }) => save(tx, id)))
    }),
  ],
})
const shop = system('shop', { services: [service(feed, db, { handlers: {} }), storeService] })

const cluster = await startCluster()
const { primary, standby } = cluster
const world = nodeWorld(httpNetwork())
const database = openDatabase(connectPostgres({ url: primary.url, poolSize: 20 }), world)
after(async () => {
  await cluster[Symbol.asyncDispose]()
  await database.close()
})
await migrate(database, [
  { number: 1, name: 'item', sql: 'create table item (id text primary key)' },
])
const serviceContext = createTestContext(
  { system: shop, service: storeService },
  { world, database },
)

/** A new server each time, so that admission control has no history. */
async function post(path: string, body: Uint8Array | string, type: string, timeoutMs: number) {
  const headers = { 'content-type': type, 'holdfast-deadline-ms': String(timeoutMs) }
  return createServiceServer({ ...serviceContext, access: 'audit' }).handle({
    ...incomingRequest(body, headers),
    path,
  })
}

async function call(name: string, id: string, timeoutMs: number): Promise<boolean> {
  const response = await post(
    `/store/${name}`,
    JSON.stringify({ id }),
    'application/json',
    timeoutMs,
  )
  return response.status < 300
}

async function deliver(name: string, ids: readonly string[], timeoutMs: number): Promise<boolean> {
  const messages = ids.map((id) => ({
    id,
    edge: 'feed>store',
    event: `feed.${name}`,
    key: '',
    payload: { id },
    time: new Date().toISOString(),
    traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
    attempt: 1,
  }))
  const body = writeEnvelopes(messages, 'feed')
  return (await post('/holdfast/events', body, BATCH_MEDIA_TYPE, timeoutMs)).status < 300
}

/** Every path that can acknowledge a duplicate. Each resolves to true if it reported success. */
const paths: Record<string, (timeoutMs: number) => Promise<boolean>> = {
  command: (ms) => call('plain', 'a', ms),
  'command with a prepare phase': (ms) => call('prepared', 'b', ms),
  compensation: (ms) => call('undo', 'h', ms),
  event: (ms) => deliver('plain', ['c'], ms),
  'event with a prepare phase': (ms) => deliver('prepared', ['d'], ms),
  batch: (ms) => deliver('batched', ['e', 'f'], ms),
  'caller-managed transaction': (timeoutMs) =>
    database
      .transaction({ timeoutMs }, (tx) => runOnce(tx, 'g', () => save(tx, 'g')))
      .then(
        () => true,
        () => false,
      ),
}

/** The names of the paths that reported success. */
async function acknowledged(timeoutMs: number): Promise<readonly string[]> {
  const results = await Promise.all(
    Object.entries(paths).map(async ([name, send]) => ((await send(timeoutMs)) ? [name] : [])),
  )
  return results.flat()
}

const WAITING_FOR_STANDBY = `from pg_stat_activity where wait_event = 'SyncRep'`

/** Returns once that many commits wait for the standby, or once `work` has ended without waiting. */
async function untilWaiting(count: number, work: Promise<unknown>): Promise<void> {
  let hasEnded = false
  const markEnded = (): boolean => (hasEnded = true)
  work.then(markEnded, markEnded)
  await eventually(
    async () =>
      hasEnded || (await queryOnce(primary.url, `select ${WAITING_FOR_STANDBY}`)).length >= count,
  )
}

const LONG_MS = 30_000
const PATHS = Object.keys(paths)

test('a commit whose wait for the standby is canceled is not reported as a success', async () => {
  await standby.crash()
  const sent = call('plain', 'canceled', LONG_MS)
  await untilWaiting(1, sent)

  await queryOnce(primary.url, `select pg_cancel_backend(pid) ${WAITING_FOR_STANDBY}`)
  const succeeded = await sent
  await standby.start()

  assert.equal(succeeded, false)
  assert.equal(await call('plain', 'canceled', LONG_MS), true)
})

test('the relay does not read an event until a standby has it', async () => {
  await standby.crash()
  const inserted = queryOnce(
    primary.url,
    `insert into hf.outbox (edge, partition, id, payload) values ('store>feed', 0, 'e', '{}')`,
  )
  await untilWaiting(1, inserted)
  await queryOnce(primary.url, `select pg_cancel_backend(pid) ${WAITING_FOR_STANDBY}`)
  await inserted

  const read = deleteAndFetch(
    database,
    { edge: 'store>feed', partitions: [0] },
    { limit: 1, delivered: [] },
  )
  await untilWaiting(1, read)
  const waiting = await queryOnce(primary.url, `select ${WAITING_FOR_STANDBY}`)
  await standby.start()
  // On a slow machine the read times out before the standby is back, which is also correct.
  await read.catch((error: unknown) => assert.ok(isHoldfastError(error, 'HF_DB_TIMEOUT')))

  assert.equal(waiting.length, 1)
})

test('a duplicate is acknowledged only once a standby has the original', async () => {
  await standby.crash()
  const originals = acknowledged(LONG_MS)
  await untilWaiting(PATHS.length, originals)
  await primary.crash()
  assert.deepEqual(await originals, [])
  await primary.start()
  const visible = await queryOnce(primary.url, `select id from item where id <> 'canceled'`)
  assert.equal(visible.length, 7, 'the unreplicated rows are visible on the primary')

  const withoutStandby = await acknowledged(1_000)
  await standby.start()
  const withStandby = await acknowledged(LONG_MS)
  await primary.crash()
  await standby.promote()

  assert.deepEqual(withoutStandby, [])
  assert.deepEqual(withStandby, PATHS)
  assert.equal(
    (await queryOnce(standby.url, `select id from item where id <> 'canceled'`)).length,
    7,
  )
})
