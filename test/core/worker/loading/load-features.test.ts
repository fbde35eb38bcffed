/**
 * A host that loads its features on demand behaves like one that has them all (ADR 0106).
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, event, query, service, type Service, sql, system } from 'holdfast'
import { stream } from 'holdfast/event-sourcing'
import { fetchHandler } from 'holdfast/node'
import { loadHost } from '../../../../packages/holdfast/src/serve/load-host.ts'
import { httpNetwork } from '../../../../packages/holdfast/src/calls/http/network.ts'
import { nodeWorld } from '../../../../packages/holdfast/src/serve/connections.ts'
import { sharded } from 'holdfast/sharding'
import { z } from 'zod'
import { migrate } from '../../../../packages/holdfast/src/core/db/migrations/migrate.ts'
import { openDatabase } from '../../../../packages/holdfast/src/core/db/create-database.ts'
import type { ConnectionPool } from '../../../../packages/holdfast/src/core/db/connection.ts'
import { FEATURES } from '../../../../packages/holdfast/src/serve/extensions.ts'
import { loadFeatures } from '../../../../packages/holdfast/src/serve/load-features.ts'
import { featureTablesFor } from '../../../../packages/holdfast/src/services/host/service-extension.ts'
import { ALL_FEATURES } from '../../../support/all-features.ts'
import { pglite } from '../../../support/databases.ts'

const orders = contract('orders', {})
const plain = service(orders, sql({}), { handlers: {} })

test('the loader knows every feature, in the same order', async () => {
  const installed = new Set(FEATURES.map(({ name }) => name))

  assert.deepEqual(await loadFeatures({ service: plain, hasReplicas: false }, installed), FEATURES)
})

test('a feature is loaded together with those that it requires', async () => {
  const db = sharded(sql({}), { tables: { carts: 'customer_id' } })
  const usage = { service: service(orders, db, { handlers: {}, shardBy: {} }), hasReplicas: false }

  assert.deepEqual(
    featureTablesFor(await loadFeatures(usage), usage),
    featureTablesFor(FEATURES, usage).filter(({ isUsed }) => isUsed),
  )
})

const world = nodeWorld(httpNetwork())

async function createHost(declared: Service, connections: ConnectionPool) {
  const host = await loadHost({
    service: declared,
    system: system('shop', { services: [declared] }),
    world,
    connections,
    migrations: [],
    resolve: () => [],
    onTelemetry: () => {},
  })
  return { ...host, [Symbol.asyncDispose]: () => host.drain() }
}

/** Starts the plain service on a database with the tables of all features, after running `statement`. */
async function startAfter(statement: string): Promise<void> {
  const connections = await pglite.fresh()
  const database = openDatabase(connections, world)
  await migrate(database, [], ALL_FEATURES)
  await database.query(statement)
  await using host = await createHost(plain, connections)
  await host.start()
}

test('an unsharded service refuses a shard, although it has not loaded sharding', async () => {
  const statement = `insert into hf.shard_identity (set_id, shard, first_shard, buckets, key_type)
    values ('set', 'b', 'a', 4, 'text')`

  await assert.rejects(startAfter(statement), { code: 'HF_SHARD_MISMATCH' })
})

test('the migrations of a feature that the service no longer uses are still checked', async () => {
  const statement = `update hf.migration set checksum = 'other' where scope = 'hf:leaders'`

  await assert.rejects(startAfter(statement), { code: 'HF_MIGRATION_CHANGED' })
})

test('a handler that uses a stream or a projection that its service does not list is told so', async () => {
  const bank = contract('bank', {
    opened: event({ payload: z.string(), orderingKey: (id) => id }),
    open: command({ input: z.object({}), output: z.string(), http: { route: 'POST /' } }),
    find: query({ input: z.object({}), output: z.string(), http: { route: 'GET /' } }),
  })
  const account = stream('account', { events: [bank.opened], initial: () => 0, evolve: () => 1 })
  const declared = service(bank, sql({}), {
    authorize: { open: 'anyone', find: 'anyone' },
    handlers: {
      open: ({ streams }) => streams.load(account, 'a').then(() => '', String),
      find: ({ projections }) => projections.version('balances').then(() => '', String),
    },
  })
  await using host = await createHost(declared, await pglite.fresh())
  await host.start()
  const send = async (init: RequestInit): Promise<string> =>
    (await fetchHandler(host.handlePublic)(new Request('http://bank/', init))).text()
  const headers = { 'content-type': 'application/json', 'idempotency-key': 'k'.repeat(32) }

  assert.match(await send({ method: 'POST', headers, body: '{}' }), /this service has no streams/)
  assert.match(await send({}), /there is no projection 'balances'/)
})
