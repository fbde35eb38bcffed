/**
 * Runs the broker conformance suite against Redis Streams, and tests behavior that is specific to Redis.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { after, before, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { isHoldfastError } from 'holdfast'
import { serve } from 'holdfast/services'
import { Client } from 'pg'
import type { ReceivedMessage } from '../../src/extensions/brokers/queues.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import {
  type RedisReply,
  RedisConnection,
  replyToString,
} from '../../src/extensions/redis/connection.ts'
import { RedisQueues } from '../../src/extensions/redis/queues.ts'
import { redis } from '../../src/extensions/redis/redis.ts'
import { accessSystem } from '../support/access-system.ts'
import { type TestBroker, EDGE, failureOfStart } from '../support/broker-rig.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { freePorts } from '../support/free-ports.ts'
import { RedisServer } from '../support/redis-server.ts'
import { defineBrokerSuite, STORED_MESSAGES_MAX } from './broker-suite.ts'

const PARTITIONS = [0, 1, 2, 3]
const noNetwork = {
  send: () => Promise.reject(new Error('this test has no network')),
  listen: () => Promise.reject(new Error('this test has no network')),
}
let server: RedisServer | undefined
let fixtureCount = 0

before(async () => {
  server = await RedisServer.start()
})

after(async () => server?.stop())

function createTestBroker(): TestBroker {
  fixtureCount += 1
  const prefix = `rig${fixtureCount}`
  return {
    createBroker: redis({ url: server?.url ?? '', prefix, messagesMax: STORED_MESSAGES_MAX }),
    countStored: async () => {
      const lengths = PARTITIONS.map(async (part) =>
        server?.command('XLEN', `${prefix}:${EDGE}:${part}`),
      )
      return (await Promise.all(lengths)).reduce<number>((sum, each) => sum + Number(each), 0)
    },
    interrupt: async () => {
      await server?.kill()
      await pause(300)
      await server?.run()
    },
  }
}

defineBrokerSuite({ name: 'Redis', createBroker: createTestBroker })

test('queues-deliver-in-order, unacknowledged-messages-are-redelivered: a message goes to one consumer at a time and is redelivered before the next message', async () => {
  const bounds = { prefix: 'hands', service: 'inventory', messagesMax: 10, bytesMax: 1_000 }
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom, network: noNetwork }
  const [one, other] = [1, 2].map(() => new RedisQueues(world, new URL(server?.url ?? ''), bounds))
  assert.ok(one && other)
  const queue = { edge: EDGE, partition: 0 }
  const { signal } = new AbortController()
  try {
    for (const id of ['first', 'second']) {
      await one.put(queue, { id, type: 'text/plain', body: Buffer.from(id) })
    }

    const taken = await one.take(queue, 500, signal)
    const meanwhile = await other.take(queue, 100, signal)
    taken?.nack(0)
    const again = await other.take(queue, 5_000, signal)
    await again?.ack()
    const next = await one.take(queue, 5_000, signal)

    assert.equal(meanwhile, undefined)
    assert.deepEqual([taken, again, next].map(bodyOf), ['first', 'first', 'second'])
    assert.deepEqual([taken?.redeliveries, again?.redeliveries], [0, 1])
  } finally {
    await Promise.all([one.close(), other.close()])
  }
})

async function command(...args: readonly string[]): Promise<RedisReply | undefined> {
  return server?.command(...args)
}

/** Returns one queue as several processes see it. Each call of `start` is another process. */
function shareQueue(prefix: string) {
  const settings = { prefix, messagesMax: 10, bytesMax: 1_000 }
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom, network: noNetwork }
  const queue = { edge: EDGE, partition: 0 }
  const stream = `${prefix}:${EDGE}:0`
  const processes = new AsyncDisposableStack()
  return {
    stream,
    start() {
      const queues = new RedisQueues(world, new URL(server?.url ?? ''), settings)
      processes.defer(() => queues.close())
      return {
        put: (id: string) => queues.put(queue, { id, type: 'text/plain', body: Buffer.from(id) }),
        take: (waitMs = 60_000) => queues.take(queue, waitMs, new AbortController().signal),
      }
    },
    async listConsumers() {
      const consumers = await command('XINFO', 'CONSUMERS', stream, 'holdfast')
      assert.ok(Array.isArray(consumers))
      return consumers.map(([, name]) => String(name))
    },
    [Symbol.asyncDispose]: () => processes.disposeAsync(),
  }
}

test('restarts-add-no-consumer: processes that abandon a message leave one consumer, and the message', async () => {
  await using queue = shareQueue('restarts')
  await queue.start().put('first')

  for (const redeliveries of [0, 1, 2]) {
    const taken = await queue.start().take()
    assert.deepEqual([bodyOf(taken), taken?.redeliveries], ['first', redeliveries])
    taken?.nack(0)
  }

  assert.deepEqual(await queue.listConsumers(), ['holdfast'])
})

test('one-claim-per-queue: a process that has lost its claim cannot release that of the next one', async () => {
  await using queue = shareQueue('stale')
  const [stale, next] = [queue.start(), queue.start()]
  await stale.put('first')
  const lost = await stale.take()
  lost?.nack(0)
  assert.equal(bodyOf(await next.take()), 'first')

  lost?.nack(0)

  assert.equal(await stale.take(100), undefined)
})

test('the consumers that 0.4 has left are deleted, but not while one holds a message', async () => {
  await using queue = shareQueue('leftovers')
  const { stream } = queue
  await queue.start().put('first')
  await command('XGROUP', 'CREATE', stream, 'holdfast', '0')
  await command('XGROUP', 'CREATECONSUMER', stream, 'holdfast', 'stopped')
  await command('XREADGROUP', 'GROUP', 'holdfast', 'crashed', 'STREAMS', stream, '>')
  const reader = queue.start()

  assert.equal(await reader.take(100), undefined)
  assert.deepEqual(await queue.listConsumers(), ['crashed'])

  const pending = await command('XPENDING', stream, 'holdfast')
  assert.ok(Array.isArray(pending))
  await command('XCLAIM', stream, 'holdfast', 'crashed', '0', String(pending[1]), 'IDLE', '60000')
  assert.equal(bodyOf(await reader.take()), 'first')
  await queue.start().take(100)
  assert.deepEqual(await queue.listConsumers(), ['holdfast'])
})

test('lossy-redis-is-refused: a server without an append-only file is rejected, unless data loss is accepted', async (context) => {
  const volatile = await RedisServer.start(['--appendonly', 'no'])
  context.after(() => volatile.stop())

  const failure = await failureOfStart(redis({ url: volatile.url }))

  assert.equal(failure.code, 'HF_BROKER_MISCONFIGURED')
  assert.match(failure.message, /loses acknowledged messages on restart/)
  const running = await serve(accessSystem(), {
    environment: {
      PORT: '0',
      DATABASE_URL: await freshPostgresUrl(),
      HOLDFAST_REDIS_URL: volatile.url,
      HOLDFAST_BROKER_ACCEPT_DATA_LOSS: 'true',
    },
  })
  await running.drain()
})

test('prefix-belongs-to-one-database: another database starts only after the record has been deleted', async () => {
  const [first, second] = [await freshPostgresUrl(), await freshPostgresUrl()]
  const start = async (DATABASE_URL: string): Promise<void> => {
    const environment = { PORT: '0', DATABASE_URL, HOLDFAST_SERVICES: 'ledger' }
    const broker = redis({ url: server?.url ?? '', prefix: 'twins' })
    await (await serve(accessSystem(), { environment, broker })).drain()
  }
  await start(first)

  await assert.rejects(start(second), {
    code: 'HF_BROKER_MISCONFIGURED',
    fix: /DEL twins:ledger:database/,
  })

  await start(first)
  await server?.command('DEL', 'twins:ledger:database')
  await start(second)
})

test('edges-keep-their-broker: a service starts without its broker only after the step that the error gives', async () => {
  const url = await freshPostgresUrl()
  const environment = { PORT: '0', DATABASE_URL: url, HOLDFAST_SERVICES: 'ledger' }
  const broker = redis({ url: server?.url ?? '', prefix: 'removed' })
  await (await serve(accessSystem(), { environment, broker })).drain()

  const refusal = await serve(accessSystem(), { environment }).catch((error: unknown) => error)

  assert.ok(isHoldfastError(refusal, 'HF_CONFIG_INVALID'))
  assert.match(refusal.detail, /no longer uses Redis/)
  const client = new Client(url)
  await client.connect()
  await client.query(refusal.fix.slice(refusal.fix.indexOf('delete'))).finally(() => client.end())
  await (await serve(accessSystem(), { environment })).drain()
})

test('lossy-redis-is-refused: a server that evicts data is rejected, even if data loss is accepted', async (context) => {
  const cache = await RedisServer.start([
    '--maxmemory',
    '50mb',
    '--maxmemory-policy',
    'allkeys-lru',
  ])
  context.after(() => cache.stop())

  const failure = await failureOfStart(redis({ url: cache.url, acceptDataLoss: true }))

  assert.equal(failure.code, 'HF_BROKER_MISCONFIGURED')
  assert.match(failure.message, /evicts data when it is full/)
})

test('the error for an unreachable server includes its address but not its password', async () => {
  const url = `redis://holdfast:hunter2@127.0.0.1:${await freePorts(1)}`

  const failure = await failureOfStart(redis({ url }))

  assert.equal(failure.code, 'HF_BROKER_UNAVAILABLE')
  assert.match(failure.message, /127\.0\.0\.1/)
  assert.doesNotMatch(JSON.stringify([failure.message, failure.detail, failure.fix]), /hunter2/)
  assert.throws(() => redis({ url: 'http://me:hunter2@n0' }), { message: /^(?!.*hunter2)/ })
})

function bodyOf(taken: ReceivedMessage | undefined): string {
  return String(Buffer.from(taken?.body ?? []))
}

test('suspect-redis-connections-are-closed: the client reconnects when the server becomes a replica', async () => {
  const replica = await RedisServer.start()
  const connection = new RedisConnection(new URL(replica.url))
  const write = async (): Promise<RedisReply> => connection.command('SET', 'k', 'v')
  try {
    await write()
    const first = Number(await connection.command('CLIENT', 'ID'))
    await replica.command('REPLICAOF', '127.0.0.1', String(await freePorts(1)))

    await assert.rejects(write(), /READONLY/)

    assert.ok(
      Number(await connection.command('CLIENT', 'ID')) > first,
      'the client did not reconnect',
    )
    await replica.command('REPLICAOF', 'NO', 'ONE')
    assert.equal(await write(), 'OK')
  } finally {
    connection.close()
    await replica.stop()
  }
})

test('suspect-redis-connections-are-closed: the client reconnects when the server stops responding, even while commands are still being sent', async () => {
  const port = Number(new URL(server?.url ?? '').port)
  const open = new Set<Socket>()
  const silenced = new Set<Socket>()
  const proxy = createServer((incoming) => {
    const outgoing = connect(port, '127.0.0.1')
    for (const each of [incoming, outgoing]) each.on('error', () => {})
    incoming.on('data', (chunk) => silenced.has(incoming) || outgoing.write(chunk))
    outgoing.on('data', (chunk) => silenced.has(incoming) || incoming.write(chunk))
    incoming.on('close', () => outgoing.destroy())
    open.add(incoming)
  })
  proxy.listen(0, '127.0.0.1')
  await once(proxy, 'listening')
  const { port: proxyPort } = proxy.address() as AddressInfo
  const connection = new RedisConnection(new URL(`redis://127.0.0.1:${proxyPort}`))
  try {
    await connection.command('PING')
    for (const each of open) silenced.add(each)

    const pingTimer = setInterval(() => void connection.command('PING').catch(() => {}), 500)
    const pendingReply = connection.command('PING').catch(() => connection.command('PING'))
    const reply = await pendingReply.finally(() => clearInterval(pingTimer))

    assert.equal(replyToString(reply), 'PONG')
  } finally {
    connection.close()
    proxy.close()
  }
})
