/**
 * Tests the NATS startup checks and consumer recovery. A server that cannot provide the declared
 * guarantees is rejected with a specific error before the first event is sent.
 */
import assert from 'node:assert/strict'
import { after, describe, test } from 'node:test'
import { jetstream, jetstreamManager, type JsMsg } from '@nats-io/jetstream'
import { connect, type NatsConnection } from '@nats-io/transport-node'
import type { BrokerFactory } from '../../packages/holdfast/src/events/index.ts'
import { PARTITIONS } from '../../packages/holdfast/src/execution/outbox/index.ts'
import { HoldfastError } from '../../packages/holdfast/src/base/errors/index.ts'
import { nodeClock } from '../../packages/holdfast/src/base/world/index.ts'
import {
  connectNats,
  isUnsupportedVersion,
} from '../../packages/holdfast/src/adapters/nats/connection.ts'
import { nats, type NatsOptions } from '../../packages/holdfast/src/adapters/nats/nats.ts'
import { byKey, failureOfStart, Rig, waitUntil } from '../support/broker-rig.ts'
import { freePorts } from '../support/free-ports.ts'
import { NatsCluster } from '../support/nats-server.ts'

const clusters: NatsCluster[] = []

async function startServer(args?: readonly string[]): Promise<NatsCluster> {
  const cluster = await NatsCluster.start(1, args)
  clusters.push(cluster)
  return cluster
}

const expectStartFailure = async (options: NatsOptions): Promise<HoldfastError> =>
  failureOfStart(nats(options))

/** Takes the first message from any partition, without acknowledging it. */
async function takeFirstMessage(connection: NatsConnection, stream: string): Promise<JsMsg> {
  const client = jetstream(connection)
  for (;;) {
    for (let part = 0; part < PARTITIONS; part += 1) {
      const consumer = await client.consumers.get(stream, `part-${part}`)
      const found = await consumer.next({ expires: 1_000 })
      if (found !== null) return found
    }
  }
}

describe('NATS startup and recovery', () => {
  after(async () => {
    await Promise.all(clusters.map((each) => each.stop()))
  })

  test('the error for an unreachable server includes its address but not its password', async () => {
    const port = await freePorts(1)

    const failure = await expectStartFailure({
      servers: `nats://holdfast:hunter2@127.0.0.1:${port}`,
    })

    assert.equal(failure.code, 'HF_BROKER_UNAVAILABLE')
    assert.match(failure.message, new RegExp(`127.0.0.1:${port}`))
    assert.doesNotMatch(JSON.stringify([failure.message, failure.detail, failure.fix]), /hunter2/)
  })

  test('a server without JetStream is rejected', async () => {
    const { urls } = await startServer([])

    const failure = await expectStartFailure({ servers: urls })

    assert.equal(failure.code, 'HF_BROKER_MISCONFIGURED')
    assert.match(failure.message, /jetstream/i)
  })

  test('three replicas need three servers', async () => {
    const { urls } = await startServer()

    const failure = await expectStartFailure({ servers: urls, replicas: 3, acceptDataLoss: true })

    assert.equal(failure.code, 'HF_BROKER_MISCONFIGURED')
    assert.match(failure.message, /3 replicas.*replicas > 1 not supported/)
  })

  test('an existing stream with weaker guarantees than declared is rejected and left unchanged', async () => {
    const { urls } = await startServer()
    const connection = await connect({ servers: urls.map((each) => each.slice(7)) })
    const manager = await jetstreamManager(connection)
    const name = 'weak-orders-inventory'
    await manager.streams.add({ name, subjects: [`${name}.*`], storage: 'memory' })

    const failure = await expectStartFailure({ servers: urls, prefix: 'weak' })

    assert.equal(failure.code, 'HF_BROKER_MISCONFIGURED')
    assert.match(failure.detail, /weak-orders-inventory has .*storage memory instead of file/)
    assert.equal((await manager.streams.info(name)).config.storage, 'memory')
    await connection.close()
  })

  test('an even number of replicas is rejected before connecting', () => {
    assert.throws(() => nats({ servers: 'nats://127.0.0.1', replicas: 2 }), /HF|2 replicas/)
  })

  test('servers older than 2.9 are unsupported', () => {
    const unsupported = ['1.4.1', '2.8.4', '2.2', 'unknown', '']
    const supported = ['2.9.0', '2.9.10', '2.15.1', '3.0.0']

    assert.deepEqual([...unsupported, ...supported].filter(isUnsupportedVersion), unsupported)
  })

  test('N1: temporary authentication failures do not close a connection', async () => {
    const { servers } = await startServer(['-js', '-auth', 'right'])
    const [server] = servers
    assert.ok(server)
    const url = `nats://right@127.0.0.1:${server.port}`
    const connection = await connectNats({ servers: [url], service: 'patient', connection: {} })
    let authFailures = 0
    void (async () => {
      for await (const { type } of connection.status()) authFailures += type === 'error' ? 1 : 0
    })()
    try {
      await server.kill()
      server.start(['-auth', 'wrong'])
      await waitUntil(
        'authentication has failed three times',
        () => authFailures >= 3 || connection.isClosed(),
      )
      assert.equal(connection.isClosed(), false)
      await server.kill()
      server.start()
      await server.ready()

      await waitUntil('the client has reconnected', async () =>
        connection.flush().then(
          () => true,
          () => false,
        ),
      )
    } finally {
      await connection.close()
    }
  })

  test('a stalled consumer is recreated without losing or duplicating events', async () => {
    const { urls } = await startServer()
    const idle = { countStored: async () => 0, interrupt: async () => {} }
    const name = 'still-orders-inventory'
    // Speed up the clock so that one idle minute takes two seconds.
    const createFastClockBroker: BrokerFactory = (serviceContext) => {
      const clock = { ...nodeClock, monotonicMs: () => 30 * nodeClock.monotonicMs() }
      const world = { ...serviceContext.world, clock }
      return nats({ servers: urls, prefix: 'still' })({ ...serviceContext, world })
    }
    const rig = await Rig.start(() => ({ createBroker: createFastClockBroker, ...idle }))
    const connection = await connect({ servers: urls.map((each) => each.slice(7)) })
    const done = new AbortController()
    try {
      await rig.stopConsumer()
      await rig.emit(
        'placed',
        [1, 2, 3].map((n) => ({ key: 'a', n })),
      )
      // Another client takes the first message and reports progress forever without acknowledging
      // it.
      const taken = await takeFirstMessage(connection, name)
      const progressTimer = setInterval(() => taken.working(), 1_000)
      done.signal.addEventListener('abort', () => clearInterval(progressTimer))
      await rig.startConsumer()

      await waitUntil('all events are consumed', async () => (await rig.count()) >= 3)
      assert.deepEqual(byKey(await rig.seen()), { a: [1, 2, 3] })
      const errorMessages = rig.inventory.telemetry.map((each) =>
        'error' in each ? String(each.error) : '',
      )
      assert.ok(errorMessages.some((each) => /stalled with \d+ pending messages/.test(each)))
    } finally {
      done.abort()
      await connection.close()
      await rig.stop()
    }
  })

  test('a consumer that skips a message is recreated before the next message takes effect', async () => {
    const { urls } = await startServer()
    const idle = { countStored: async () => 0, interrupt: async () => {} }
    const name = 'over-orders-inventory'
    const createBroker = nats({ servers: urls, prefix: 'over' })
    const rig = await Rig.start(() => ({ createBroker, ...idle }))
    const connection = await connect({ servers: urls.map((each) => each.slice(7)) })
    const manager = await jetstreamManager(connection)
    try {
      await rig.stopConsumer()
      await rig.emit('placed', [{ key: 'a', n: 1 }])
      const taken = await takeFirstMessage(connection, name)
      const part = taken.subject.slice(-1)
      await rig.startConsumer()
      // Simulate a faulty leader change: the first message stays pending while later ones are
      // delivered.
      await manager.consumers.update(name, `part-${part}`, { max_ack_pending: 5 })
      for (const n of [2, 3]) {
        await rig.emit('placed', [{ key: 'a', n }])
      }

      await waitUntil('all events are consumed', async () => (await rig.count()) >= 3)
      assert.deepEqual(byKey(await rig.seen()), { a: [1, 2, 3] })
      const { config } = await manager.consumers.info(name, `part-${part}`)
      assert.equal(config.max_ack_pending, 1)
    } finally {
      await connection.close()
      await rig.stop()
    }
  })

  test('a deleted stream is created again, and later events are delivered', async () => {
    const { urls } = await startServer()
    const idle = { countStored: async () => 0, interrupt: async () => {} }
    const createBroker = nats({ servers: urls, prefix: 'gone' })
    const rig = await Rig.start(() => ({ createBroker, ...idle }))
    const connection = await connect({ servers: urls.map((each) => each.slice(7)) })
    try {
      await (await jetstreamManager(connection)).streams.delete('gone-orders-inventory')
      await rig.emit(
        'placed',
        [1, 2, 3].map((n) => ({ key: 'a', n })),
      )

      await waitUntil('all events are consumed', async () => (await rig.count()) >= 3)
      assert.deepEqual(byKey(await rig.seen()), { a: [1, 2, 3] })
    } finally {
      await connection.close()
      await rig.stop()
    }
  })
})
