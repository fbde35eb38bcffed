/**
 * Tests that a small compressed batch that expands to a huge one has a bounded cost.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Admin, Producer, stringSerializers } from '@platformatic/kafka'
import { eventually } from '../support/eventually.ts'
import { KafkaCluster } from '../support/kafka-server.ts'
import { Deployment } from '../support/kafka-shop/deployment.ts'

test('an oversized message becomes a dead letter with its position', async () => {
  await using resources = new AsyncDisposableStack()
  const cluster = resources.adopt(await KafkaCluster.start(), async (each) => each.stop())
  const client = {
    clientId: 'test',
    bootstrapBrokers: cluster.brokers,
    retries: 100,
    retryDelay: 100,
  }
  const admin = resources.adopt(new Admin(client), async (each) => each.close())
  const producer = resources.adopt(
    new Producer({ ...client, serializers: stringSerializers }),
    async (each) => each.close(),
  )
  const topic = 'oversized.in'
  await admin.createTopics({ topics: [topic], partitions: 1, replicas: 1 })
  const shop = resources.use(await Deployment.create('oversized', cluster.url))
  const send = async (key: string, ...values: readonly string[]): Promise<unknown> =>
    producer.send({ compression: 'zstd', messages: values.map((value) => ({ topic, key, value })) })
  await send('a', 'x'.repeat(150e6))
  await send('b', 'x'.repeat(9e6))
  for (const key of ['b', 'c']) await send(key, JSON.stringify({ key, n: 1 }))
  await send('d', 'x'.repeat(40e6), 'x'.repeat(40e6))
  await send('c', JSON.stringify({ key: 'c', n: 2 }))
  await shop.start('ledger')

  await shop.waitForError(/HF_BROKER_DATA_LOST.*the 2 messages from offset 4 on exceed/)
  const dead = "hf.waiting_event where status = 'parked' and length(payload::text) < 1000"
  await eventually(async () => (await shop.count(dead)) === 2, 'both are dead letters')
  for (const offset of [0, 1])
    assert.equal(await shop.count(`${dead} and error ~ 'offset ${offset},.*exceeds'`), 1)
  assert.deepEqual(await shop.seen(1), { c: [1] })
  const { code, errors } = await shop.cli('kafka', 'resume', 'ledger', topic)
  assert.equal(code, 0, errors)
  assert.deepEqual(await shop.seen(2), { c: [1, 2] })
})
