/**
 * Tests `holdfast kafka replay` on one real Kafka broker.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { Admin, Producer, stringSerializers } from '@platformatic/kafka'
import { eventually } from '../support/eventually.ts'
import { KafkaCluster } from '../support/kafka-server.ts'
import { Deployment } from '../support/kafka-shop/deployment.ts'

test('a replay runs each event of its range through one subscription once more, in order', async () => {
  await using stack = new AsyncDisposableStack()
  const cluster = stack.adopt(await KafkaCluster.start(), (each) => each.stop())
  const client = {
    clientId: 'test',
    bootstrapBrokers: cluster.brokers,
    retries: 100,
    retryDelay: 100,
  }
  const admin = stack.adopt(new Admin(client), (each) => each.close())
  const producer = stack.adopt(
    new Producer({ ...client, serializers: stringSerializers }),
    (each) => each.close(),
  )
  await admin.createTopics({ topics: ['shop.in'], partitions: 2, replicas: 1 })
  const shop = stack.use(await Deployment.create('shop', cluster.url))
  await shop.start('orders,ledger')
  let count = 0
  /** Returns a time after the events. Each message of the topic is written twice, with one ID. */
  const send = async (...numbers: number[]): Promise<string> => {
    await shop.send(
      'placed',
      numbers.map((n) => ({ key: 'edge', n })),
    )
    const messages = [...numbers, ...numbers].map((n) => ({
      topic: 'shop.in',
      key: 'topic',
      value: JSON.stringify({ key: 'topic', n }),
      headers: { ce_id: String(n) },
    }))
    await producer.send({ messages })
    await shop.seen((count += 2 * numbers.length))
    await pause(5)
    return new Date().toISOString()
  }
  const [from, to] = [await send(1), await send(2, 3), await send(4)]
  const replay = (event: string, ...more: string[]) =>
    shop.cli('kafka', 'replay', 'ledger', event, '--from', from, '--to', to, '--by', 'ada', ...more)

  assert.match(
    (await replay('orders.placed')).out,
    /Nothing was changed. Pass --yes to handle 2 events again/,
  )
  assert.equal((await shop.count('hf.waiting_event')) + (await shop.count('hf.audit')), 0)
  await shop.ledger.query('begin; lock table seen')
  assert.match((await replay('orders.placed', '--yes')).out, /^2 events will be handled again/)
  assert.match((await replay('orders.placed', '--yes')).errors, /has not been handled yet/)
  await shop.ledger.query('commit')
  assert.deepEqual(await shop.seen(10), { edge: [1, 2, 3, 4, 2, 3], topic: [1, 2, 3, 4] })
  await replay('billing.invoiced', '--yes')
  await eventually(async () => (await shop.count('hf.waiting_event')) === 0, 'the queue is empty')

  assert.deepEqual(await shop.seen(12), { edge: [1, 2, 3, 4, 2, 3], topic: [1, 2, 3, 4, 2, 3] })
  assert.equal(
    await shop.count(`hf.audit where actor = 'ada' and count = 2 and action like 'replay from %'`),
    2,
  )

  shop.environment['HOLDFAST_KAFKA_URL'] = ''
  delete shop.environment['HOLDFAST_KAFKA_REPLICAS']
  assert.match((await replay('orders.placed')).errors, /only Kafka keeps an event[^]*backfill job/)
})
