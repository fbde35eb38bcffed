/**
 * What NATS is asked before the first event: whoever cannot keep the promises is refused by name.
 */
import assert from 'node:assert/strict'
import { after, describe, test } from 'node:test'
import { jetstream, jetstreamManager, type JsMsg } from '@nats-io/jetstream'
import { connect, type NatsConnection } from '@nats-io/transport-node'
import type { BrokerFactory } from '../../packages/holdfast/src/messaging/index.ts'
import { PARTITIONS } from '../../packages/holdfast/src/outbox/index.ts'
import { HoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../packages/holdfast/src/world/index.ts'
import { connectNats, isUnsupportedVersion } from '../../packages/holdfast/src/adapters/nats/connection.ts'
import { nats, type NatsOptions } from '../../packages/holdfast/src/adapters/nats/nats.ts'
import { NatsQueues } from '../../packages/holdfast/src/adapters/nats/queues.ts'
import { byKey, failureOfStart, Rig, waitUntil } from '../support/broker-rig.ts'
import { freePorts } from '../support/free-ports.ts'
import { NatsCluster } from '../support/nats-server.ts'

const clusters: NatsCluster[] = []
const nowhere = {
  send: () => Promise.reject(new Error('there is no network')),
  listen: () => Promise.reject(new Error('there is no network')),
}

async function serverWith(more?: readonly string[]): Promise<NatsCluster> {
  const cluster = await NatsCluster.start(1, more)
  clusters.push(cluster)
  return cluster
}

const failureOf = async (options: NatsOptions): Promise<HoldfastError> =>
  failureOfStart(nats(options))

/** The first message of whichever partition has one. */
async function openedByNobody(connection: NatsConnection, stream: string): Promise<JsMsg> {
  const client = jetstream(connection)
  for (;;) {
    for (let part = 0; part < PARTITIONS; part += 1) {
      // oxlint-disable-next-line no-await-in-loop -- one partition after the other.
      const consumer = await client.consumers.get(stream, `part-${part}`)
      // oxlint-disable-next-line no-await-in-loop -- as above.
      const found = await consumer.next({ expires: 1_000 })
      if (found !== null) return found
    }
  }
}

describe('NATS before the first event', () => {
  after(async () => {
    await Promise.all(clusters.map((each) => each.stop()))
  })

  test('a server that is not there is named, and its password is not', async () => {
    const port = await freePorts(1)

    const failure = await failureOf({ servers: `nats://holdfast:hunter2@127.0.0.1:${port}` })

    assert.equal(failure.code, 'HF_BROKER_UNAVAILABLE')
    assert.match(failure.message, new RegExp(`127.0.0.1:${port}`))
    assert.doesNotMatch(JSON.stringify([failure.message, failure.detail, failure.fix]), /hunter2/)
  })

  test('a server without JetStream is refused', async () => {
    const { urls } = await serverWith([])

    const failure = await failureOf({ servers: urls })

    assert.equal(failure.code, 'HF_BROKER_MISCONFIGURED')
    assert.match(failure.message, /jetstream/i)
  })

  test('three replicas need three servers', async () => {
    const { urls } = await serverWith()

    const failure = await failureOf({ servers: urls, replicas: 3 })

    assert.equal(failure.code, 'HF_BROKER_MISCONFIGURED')
    assert.match(failure.message, /3 replicas.*replicas > 1 not supported/)
  })

  test('a stream that promises less than what was declared is refused, and left as it is', async () => {
    const { urls } = await serverWith()
    const connection = await connect({ servers: urls.map((each) => each.slice(7)) })
    const manager = await jetstreamManager(connection)
    const name = 'weak-orders-inventory'
    await manager.streams.add({ name, subjects: [`${name}.*`], storage: 'memory' })

    const failure = await failureOf({ servers: urls, prefix: 'weak' })

    assert.equal(failure.code, 'HF_BROKER_MISCONFIGURED')
    assert.match(failure.detail, /weak-orders-inventory has .*storage memory instead of file/)
    assert.equal((await manager.streams.info(name)).config.storage, 'memory')
    await connection.close()
  })

  test('an even number of replicas is refused before anybody is asked', () => {
    assert.throws(() => nats({ servers: 'nats://127.0.0.1', replicas: 2 }), /HF|2 replicas/)
  })

  test('a server older than 2.9 is too old', () => {
    const old = ['1.4.1', '2.8.4', '2.2', 'unknown', '']
    const young = ['2.9.0', '2.9.10', '2.15.1', '3.0.0']

    assert.deepEqual([...old, ...young].filter(isUnsupportedVersion), old)
  })

  test('N1: logins that are refused for a while do not end a connection', async () => {
    const { servers } = await serverWith(['-js', '-auth', 'right'])
    const [server] = servers
    assert.ok(server)
    const url = `nats://right@127.0.0.1:${server.port}`
    const connection = await connectNats({ servers: [url], name: 'patient', connection: {} })
    let refused = 0
    void (async () => {
      for await (const { type } of connection.status()) refused += type === 'error' ? 1 : 0
    })()
    try {
      await server.kill()
      server.start(['-auth', 'wrong'])
      await waitUntil('it was refused three times', () => refused >= 3 || connection.isClosed())
      assert.equal(connection.isClosed(), false)
      await server.kill()
      server.start()
      await server.ready()

      await waitUntil('it is back', async () =>
        connection.flush().then(
          () => true,
          () => false,
        ),
      )
    } finally {
      await connection.close()
    }
  })

  test('who may hear only under his own prefix is told there what became of his events', async () => {
    const { urls } = await serverWith()
    const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom, network: nowhere }
    const layout = { prefix: 'own', replicas: 1, messagesMax: 10, bytesMax: 1_000 }
    const connection = { inboxPrefix: '_MINE' }
    const queues = new NatsQueues(world, layout, { servers: urls, name: 'own', connection })
    try {
      await queues.open([])

      assert.match(
        queues.listen(() => {}),
        /^_MINE\./,
      )
    } finally {
      await queues.close()
    }
  })

  test('a consumer that stands still is made anew, and nothing is lost or doubled by it', async () => {
    const { urls } = await serverWith()
    const idle = { kept: async () => 0, interrupt: async () => {} }
    const name = 'still-orders-inventory'
    // A minute in which nothing comes is two seconds here.
    const hurried: BrokerFactory = (serviceContext) => {
      const clock = { ...nodeClock, monotonicMs: () => 30 * nodeClock.monotonicMs() }
      const world = { ...serviceContext.world, clock }
      return nats({ servers: urls, prefix: 'still' })({ ...serviceContext, world })
    }
    const rig = await Rig.start(() => ({ createBroker: hurried, ...idle }), { ack: 'broker' })
    const connection = await connect({ servers: urls.map((each) => each.slice(7)) })
    const done = new AbortController()
    try {
      await rig.stopConsumer()
      await rig.emit(
        'placed',
        [1, 2, 3].map((n) => ({ key: 'a', n })),
      )
      // Somebody takes what comes first, says for ever that he works on it, and never ends.
      const taken = await openedByNobody(connection, name)
      const forEver = setInterval(() => taken.working(), 1_000)
      done.signal.addEventListener('abort', () => clearInterval(forEver))
      await rig.startConsumer()

      await waitUntil('all are seen', async () => (await rig.count()) >= 3)
      assert.deepEqual(byKey(await rig.seen()), { a: [1, 2, 3] })
      const words = rig.inventory.telemetry.map((each) => ('error' in each ? String(each.error) : ''))
      assert.ok(words.some((each) => /stalled with \d+ pending messages/.test(each)))
    } finally {
      done.abort()
      await connection.close()
      await rig.stop()
    }
  })

  test('a consumer that passes over a message is made anew before the next one takes effect', async () => {
    const { urls } = await serverWith()
    const idle = { kept: async () => 0, interrupt: async () => {} }
    const name = 'over-orders-inventory'
    const createBroker = nats({ servers: urls, prefix: 'over' })
    const rig = await Rig.start(() => ({ createBroker, ...idle }), { ack: 'broker' })
    const connection = await connect({ servers: urls.map((each) => each.slice(7)) })
    const manager = await jetstreamManager(connection)
    try {
      await rig.stopConsumer()
      await rig.emit('placed', [{ key: 'a', n: 1 }])
      const taken = await openedByNobody(connection, name)
      const part = taken.subject.slice(-1)
      await rig.startConsumer()
      // As after a bad change of leader: the first one is open for ever, and the next are handed out.
      await manager.consumers.update(name, `part-${part}`, { max_ack_pending: 5 })
      for (const n of [2, 3]) {
        // oxlint-disable-next-line no-await-in-loop -- each is a parcel of its own.
        await rig.emit('placed', [{ key: 'a', n }])
      }

      await waitUntil('all are seen', async () => (await rig.count()) >= 3)
      assert.deepEqual(byKey(await rig.seen()), { a: [1, 2, 3] })
      const { config } = await manager.consumers.info(name, `part-${part}`)
      assert.equal(config.max_ack_pending, 1)
    } finally {
      await connection.close()
      await rig.stop()
    }
  })

  test('end to end, even a stream that is deleted with all it keeps loses nothing', async () => {
    const { urls } = await serverWith()
    const idle = { kept: async () => 0, interrupt: async () => {} }
    const createBroker = nats({ servers: urls, prefix: 'gone' })
    const rig = await Rig.start(() => ({ createBroker, ...idle }), { ack: 'end-to-end' })
    const connection = await connect({ servers: urls.map((each) => each.slice(7)) })
    try {
      await rig.stopConsumer()
      await rig.emit(
        'placed',
        [1, 2, 3].map((n) => ({ key: 'a', n })),
      )
      const manager = await jetstreamManager(connection)
      const name = 'gone-orders-inventory'
      await waitUntil(
        'the broker keeps it',
        async () => (await manager.streams.info(name)).state.messages > 0,
      )

      await manager.streams.delete(name)
      await rig.startConsumer()

      await waitUntil('all are seen', async () => {
        await rig.retryNow()
        return (await rig.count()) >= 3
      })
      assert.deepEqual(byKey(await rig.seen()), { a: [1, 2, 3] })
    } finally {
      await connection.close()
      await rig.stop()
    }
  })
})
