/**
 * Tests Holdfast against imitations of Kafka brokers that lack the versions of its requests.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { Writer } from '@platformatic/kafka'
import { nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { kafka } from '../../src/extensions/kafka/client/kafka.ts'
import { PartitionLog } from '../../src/extensions/kafka/client/partition-log.ts'
import { inspect } from '../../src/extensions/kafka/client/topic-admin.ts'
import { parseKafkaUrl } from '../../src/extensions/kafka/declarations/settings.ts'
import { failureOfStart } from '../support/broker-rig.ts'

const [FETCH, API_VERSIONS] = [1, 18]

/** Starts a broker that announces only these versions of Fetch, and answers nothing but the request for them. */
async function startBroker(minVersion: number, maxVersion: number) {
  const sockets = new Set<Socket>()
  const requests = new Set<number>()
  const server = createServer((socket) => {
    sockets.add(socket.on('error', () => {}))
    socket.on('data', (request: Buffer) => {
      const [apiKey, correlationId] = [request.readInt16BE(4), request.readInt32BE(8)]
      requests.add(apiKey)
      if (apiKey !== API_VERSIONS) return void socket.destroy()
      const response = Writer.create().appendInt32(correlationId).appendInt16(0)
      response.appendUnsignedVarInt(2)
      for (const field of [FETCH, minVersion, maxVersion]) response.appendInt16(field)
      response.appendTaggedFields().appendInt32(0).appendTaggedFields()
      socket.write(response.prependLength().buffer)
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `kafka://127.0.0.1:${(server.address() as AddressInfo).port}`
  const address = parseKafkaUrl(url)
  assert.ok(typeof address !== 'string')
  return {
    url,
    address,
    requests,
    async [Symbol.asyncDispose]() {
      for (const socket of sockets) socket.destroy()
      await server[Symbol.asyncDispose]()
    },
  }
}

const topic = { kind: 'events', name: 'shop.a.b', edge: 'a>b', access: 'read' } as const
const tooOld = { code: 'HF_BROKER_MISCONFIGURED', detail: /0 to 12 of Fetch/, fix: /Kafka 3\.5/ }

test('a subscriber does not start with a broker that lacks its version of Fetch', async () => {
  await using broker = await startBroker(0, 12)

  const failure = await failureOfStart(kafka({ url: broker.url, replicas: 1 }), 'inventory')

  assert.match(failure.detail, tooOld.detail)
  assert.deepEqual([...broker.requests], [API_VERSIONS])
})

test('no fetch is sent to a broker that is too old or too new for it', async () => {
  await using old = await startBroker(0, 12)
  await using future = await startBroker(14, 30)
  const tooNew = { ...tooOld, detail: /14 to 30 of Fetch/, fix: /Upgrade Holdfast/ }
  const world = { timers: nodeTimers, random: nodeRandom }
  const position = { partition: 0, topicId: 'id', offset: 0n, epoch: -1 }

  for (const [{ address, requests }, refusal] of [
    [old, tooOld],
    [future, tooNew],
  ] as const) {
    const log = new PartitionLog({ world, address, connection: {}, clientId: 'test' }, topic.name)

    await assert.rejects(
      log.fetch(position).finally(() => log.close()),
      refusal,
    )
    assert.deepEqual([...requests], [API_VERSIONS])
  }
})

test('the doctor reports a missing version of Fetch, or of any other request, as a misconfiguration', async () => {
  await using broker = await startBroker(0, 12)

  await assert.rejects(inspect(broker.address, topic, {}), tooOld)
  await assert.rejects(inspect(broker.address, { ...topic, access: 'write' }, {}), {
    ...tooOld,
    detail: /Metadata/,
  })
})
