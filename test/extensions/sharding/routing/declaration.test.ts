/**
 * A missing shard key is an error for the compiler, and also when the service is declared.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { z } from 'zod'
import { event, on, workflow, subscribe, subscribeBatch } from 'holdfast'
import { command, contract, edge, query, service, sql } from 'holdfast/services'
import { follow, projection, stream, streamHistory } from 'holdfast/event-sourcing'
import { recordsQuery, selectRecords } from 'holdfast/reconciliation'
import { sharded } from 'holdfast/sharding'
import { buildMap, renderText } from '../../../../packages/dev/src/map/index.ts'
import { shop } from './carts/system.ts'

const Key = z.object({ key: z.string() })
const api = contract('api', {
  put: command({ input: Key, idempotencyKey: 'from-caller' }),
  get: query({ input: Key, output: z.null() }),
  done: event({ payload: Key }),
})
const plain = sql({ migrations: new URL('./carts/migrations/', import.meta.url) })
const database = sharded(plain, { tables: { entry: 'customer' } })
const handlers = { put: () => {}, get: () => null }
const byKey = ({ input }: { readonly input: { readonly key: string } }): string => input.key
const shardBy = { put: byKey, get: byKey }
const base = { name: 's', input: Key, id: () => 'id', run: async () => {} }

describe('the declaration of a sharded service', () => {
  test('needs a shard key for each operation', () => {
    const incomplete = { handlers, shardBy: { put: byKey } }
    const scattered = { handlers, shardBy: { get: byKey, put: 'all-shards' } } as const
    service(api, database, { handlers, shardBy })
    // @ts-expect-error -- shardBy is missing.
    assert.throws(() => service(api, database, { handlers }), /'put' has no shard key/)
    // @ts-expect-error -- get is missing.
    assert.throws(() => service(api, database, incomplete), /'get' has no shard key/)
    // @ts-expect-error -- A command runs on one shard.
    assert.throws(() => service(api, database, scattered), /scatterGather/)
    // @ts-expect-error -- The database is not sharded.
    assert.throws(() => service(api, plain, { handlers, shardBy }), /declared with sharded/)
  })

  test('refuses what would read or write only one shard', () => {
    const source = contract('source', {
      added: event({ payload: Key, orderingKey: ({ key }) => key }),
      history: streamHistory(),
    })
    const items = stream('items', { events: [source.added], initial: () => 0, evolve: () => 0 })
    const options = {
      streams: [items],
      projections: [projection('counts', { streams: [items], tables: ['count'], apply() {} })],
      handlers: { history: () => assert.fail() },
      shardBy: { history: () => 'a' },
    }
    const declare = () => service(source, database, options)

    assert.throws(declare, /cannot offer 'history', because a streamHistory/)
    assert.throws(declare, /the table count of the projection counts@1 must be in the `tables`/)
    const toSource = edge(source, { only: ['history'], deadline: '1s' })
    const followers = [
      follow('copy', { history: toSource.history, events: [source.added] }, () => {}),
    ]
    assert.throws(
      () => service(api, database, { handlers, shardBy, uses: [toSource], followers }),
      /cannot have the follower/,
    )
  })

  test('has no records query, which would read only one shard', () => {
    const owner = contract('owner', { records: recordsQuery() })
    const options = {
      handlers: { records: selectRecords('select 1 as key, 1 as value') },
      shardBy: { records: () => 'any' },
    }
    assert.throws(() => service(owner, database, options), /would read one shard/)
  })

  test('needs a shard key for each subscription', () => {
    assert.throws(() => {
      // @ts-expect-error -- shardBy is missing.
      service(api, database, { handlers, shardBy, subscriptions: [subscribe(api.done, () => {})] })
    }, /'api.done' needs shardBy/)
    assert.throws(() => {
      service(api, database, {
        handlers,
        shardBy,
        // @ts-expect-error -- shardBy is missing.
        subscriptions: [subscribeBatch(api.done, () => {})],
      })
    }, /'api.done' needs shardBy/)
  })

  test('needs a shard key for each workflow, and for each event that it waits for', () => {
    // @ts-expect-error -- shardBy is missing.
    const withoutKey = workflow(api, database, base)
    const events = { done: on(api.done, () => 'id') }
    const waiting = workflow(api, database, { ...base, shardBy: byKey, events })
    assert.throws(
      () => service(api, database, { handlers, shardBy, workflows: [withoutKey] }),
      /workflow 's' needs shardBy/,
    )
    assert.throws(
      () => service(api, database, { handlers, shardBy, workflows: [waiting] }),
      /on\(api.done\) needs shardBy/,
    )
  })

  test('appears on the map', () => {
    assert.ok(renderText(buildMap(shop)).includes('  carts  8 buckets on a, b; by entry.customer'))
  })

  test('rejects invalid options', () => {
    const tables = { entry: 'customer' }
    assert.throws(() => sharded(plain, { tables: {} }), /at least one table/)
    assert.throws(() => sharded(plain, { tables, buckets: 1_000 }), /power of two/)
    assert.throws(() => sharded(plain, { tables, shards: ['EU-1'] }), /must match/)
    assert.throws(() => sharded(plain, { tables, unshardedTables: ['entry'] }), /is in both/)
  })
})
