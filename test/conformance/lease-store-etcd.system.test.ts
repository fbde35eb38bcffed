/**
 * Runs the conformance suite for lease stores on etcd, and tests elections that use etcd.
 */
import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import { after, beforeEach, describe, test } from 'node:test'
import { isHoldfastError } from 'holdfast'
import { serve } from 'holdfast/services'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { EtcdClient, fieldOf } from '../../src/extensions/leaders/etcd/client.ts'
import { EtcdLeaseStore } from '../../src/extensions/leaders/etcd/lease-store.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { startEtcd } from '../support/etcd-server.ts'
import { eventually } from '../support/eventually.ts'
import { startCandidate, write } from '../support/leaders/rig.ts'
import { createBooks } from '../support/leaders/system.ts'
import { type LeaseStoreSubject, testLeaseStore, TTL_MS } from './lease-store-suite.ts'

const cluster = await startEtcd(1)
const network = httpNetwork()
const world = nodeWorld(network)
after(() => Promise.all([cluster[Symbol.asyncDispose](), network.close()]))

const etcd = { endpoints: cluster.endpoints }
const ALL_KEYS = { key: 'AA==', range_end: 'AA==' }

async function listLeaseIds(): Promise<readonly unknown[]> {
  const leases = fieldOf(await cluster.call('lease/leases', {}), 'leases')
  return Array.isArray(leases) ? leases.map((each) => fieldOf(each, 'ID')) : []
}

const subject: LeaseStoreSubject = {
  createStore(holder, clock, onRequest) {
    const send: typeof network.send = (origin, request) => {
      onRequest()
      return network.send(origin, request)
    }
    // Nothing listens on the first endpoint.
    const endpoints = ['http://127.0.0.1:1', ...cluster.endpoints]
    const client = new EtcdClient({ ...world, network: { ...network, send } }, endpoints, 30_000)
    return new EtcdLeaseStore({ client, clock, prefix: 'test', holder, ttlMs: TTL_MS })
  },
  async expire() {
    await Promise.all((await listLeaseIds()).map((ID) => cluster.call('lease/revoke', { ID })))
  },
}

describe('leases on etcd', () => {
  beforeEach(async () => {
    await subject.expire()
    await cluster.call('kv/deleterange', ALL_KEYS)
  })

  testLeaseStore(subject)

  test('a lease that expires just before its keepalive is not reported as renewed', async () => {
    const client = new EtcdClient(world, cluster.endpoints, 30_000)
    const call = client.call.bind(client)
    client.call = async (method, body) => {
      if (method === 'lease/keepalive') await subject.expire()
      return call(method, body)
    }
    const store = new EtcdLeaseStore({
      client,
      clock: world.clock,
      prefix: 'test',
      holder: 'a',
      ttlMs: TTL_MS,
    })

    assert.equal((await store.acquire(['x'])).length, 1)
    assert.deepEqual(await store.acquire(['x']), [])
  })

  test('if etcd revokes a lease too early, the database rejects the holder that does not know yet', async () => {
    const database = await freshPostgresUrl()
    await using unaware = await startCandidate({ database, etcd, ttl: '10m' })
    const old = await unaware.term(1)
    await write(database, old, 'select 1')

    await subject.expire()
    await using next = await startCandidate({ database, etcd, ttl: '10m' })
    await write(database, await next.term(1), 'select 1')

    assert.equal(unaware.terms[0]?.signal.aborted, false)
    await assert.rejects(write(database, old, 'select 1'), { code: 'HF_LEASE_LOST' })
  })

  test('tokens-increase-across-stores, stores-respect-each-other: tokens increase from PostgreSQL to etcd, to an emptied etcd and back', async () => {
    const database = await freshPostgresUrl()
    await using first = await startCandidate({ database, ttl: '10m' })
    const tokens = [(await first.term(1)).token]
    await using second = await startCandidate({ database, etcd })
    await write(database, await first.term(1), 'select pg_sleep(0.3)')
    assert.equal(second.terms.length, 0)

    await first.stop()
    tokens.push((await second.term(1)).token)
    const count = second.terms.length
    await cluster.call('kv/deleterange', ALL_KEYS)
    tokens.push((await second.term(count + 1)).token)
    await using third = await startCandidate({ database })
    await second.stop()
    tokens.push((await third.term(1)).token)

    assert.ok(
      tokens.every((token, index) => token > (tokens[index - 1] ?? 0n)),
      String(tokens),
    )
  })

  test('etcd-name-belongs-to-one-database: another database competes only after the record has been deleted', async () => {
    const [first, second] = [await freshPostgresUrl(), await freshPostgresUrl()]
    await using owner = await startCandidate({ database: first, etcd })
    await owner.term(1)
    await owner.stop()

    const refusal = await startCandidate({ database: second, etcd }).catch(
      (error: unknown) => error,
    )

    assert.ok(isHoldfastError(refusal, 'HF_CONFIG_INVALID'))
    const [, path = ''] = /etcdctl del '(.+)'/.exec(refusal.fix) ?? []
    await cluster.call('kv/deleterange', { key: Buffer.from(path).toString('base64') })
    await using successor = await startCandidate({ database: second, etcd })
    await successor.term(1)
  })

  test('serve takes the endpoints and the prefix from the environment', async () => {
    const environment = {
      PORT: '0',
      HOLDFAST_SERVICES: 'ledger',
      DATABASE_URL_LEDGER: await freshPostgresUrl(),
      HOLDFAST_ETCD_URL: cluster.endpoints.join(),
      HOLDFAST_ETCD_PREFIX: 'staging',
    }
    const key = Buffer.from('staging/books/ledger/leader:statements/token').toString('base64')

    const running = await serve(createBooks(), { environment })

    try {
      await eventually(
        async () => fieldOf(await cluster.call('kv/range', { key }), 'kvs') !== undefined,
        'the key exists',
      )
    } finally {
      await running.drain()
    }
    await assert.rejects(
      serve(createBooks(), {
        environment: { ...environment, HOLDFAST_ETCD_URL: 'user:secret@etcd' },
      }),
      (error) => /HOLDFAST_ETCD_URL: expected/.test(String(error)) && !/secret/.test(String(error)),
    )
  })

  // This test is last, because it leaves authentication enabled.
  test('the client authenticates with the credentials in the URL, and never reports them', async () => {
    await cluster.call('auth/user/add', { name: 'root', password: 'se:cret' })
    await cluster.call('auth/user/grant', { user: 'root', role: 'root' })
    assert.ok(await cluster.call('auth/enable', {}))
    const acquire = (credentials: string) => {
      const endpoints = cluster.endpoints.map((each) => each.replace('//', `//${credentials}`))
      const client = new EtcdClient(world, endpoints, 30_000)
      return new EtcdLeaseStore({
        client,
        clock: world.clock,
        prefix: 'test',
        holder: 'a',
        ttlMs: TTL_MS,
      }).acquire(['x'])
    }

    assert.equal((await acquire('root:se%3Acret@')).length, 1)
    assert.equal((await acquire('root:se%3Acret@')).length, 1)
    await assert.rejects(acquire(''), { code: 'HF_LEASE_STORE_UNAVAILABLE' })
    await assert.rejects(
      acquire('root:hunter2@'),
      (error) => /authentication failed/.test(String(error)) && !/hunter2/.test(String(error)),
    )
  })
})
