/**
 * Tests that a handler that hangs delays only its own key, and neither its partition nor another topic.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Admin, Producer, stringSerializers } from '@platformatic/kafka'
import { contract, external, service, sql, subscribe, system, topic, withPrepare } from 'holdfast'
import { serve } from 'holdfast/node'
import { z } from 'zod'
import { eventually } from '../support/eventually.ts'
import { KafkaCluster } from '../support/kafka-server.ts'
import { Deployment } from '../support/kafka-shop/deployment.ts'

const payload = z.object({ key: z.string(), n: z.int() })
const other = contract('other', {
  hooks: topic('hooks', { payload }),
  payments: topic('payments', { payload }),
})

test('other keys and topics are handled while handlers hang', async () => {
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
  await admin.createTopics({ topics: ['hooks', 'payments'], partitions: 1, replicas: 1 })
  const shop = resources.use(await Deployment.create('hanging', cluster.url))

  const released = Promise.withResolvers<void>()
  const hanging: AbortSignal[] = []
  const hang = async (key: string, signal: AbortSignal): Promise<void> => {
    if (!key.startsWith('slow')) return
    hanging.push(signal)
    await released.promise
  }
  const insert = 'insert into seen (key, n) values ($1, $2)'
  const ledger = service(
    contract('ledger', {}),
    sql({ migrations: new URL('../support/kafka-shop/ledger/', import.meta.url) }),
    {
      handlers: {},
      subscriptions: [
        subscribe(
          other.hooks,
          withPrepare(
            async ({ event, signal }) => hang(event.key, signal),
            async ({ tx, event }) => void (await tx.query(insert, [event.key, event.n])),
          ),
        ),
        subscribe(
          other.payments,
          async ({ tx, event }) => void (await tx.query(insert, [event.key, event.n])),
        ),
      ],
    },
  )
  const running = await serve(
    system('hanging', { services: [ledger], external: [external(other)] }),
    { environment: shop.environment },
  )
  resources.defer(async () => running.drain())
  resources.defer(() => released.resolve())
  const send = async (name: string, n: number, ...keys: readonly string[]): Promise<unknown> =>
    producer.send({
      messages: keys.map((key) => ({ topic: name, key, value: JSON.stringify({ key, n }) })),
    })
  await send('hooks', 1, 'hook')
  await send('payments', 1, 'payment')
  await shop.seen(2)

  const slow = ['slow1', 'slow2', 'slow3', 'slow4']
  await send('hooks', 1, ...slow)
  await eventually(() => hanging.length >= slow.length, 'the handlers hang')
  await send('hooks', 2, 'slow1', 'hook')
  await send('payments', 2, 'payment')

  assert.deepEqual(await shop.seen(4), { hook: [1, 2], payment: [1, 2] })
  assert.ok(!hanging.some(({ aborted }) => aborted), 'the others have waited for a timeout')
  released.resolve()
  assert.deepEqual((await shop.seen(9))['slow1'], [1, 2])
})
