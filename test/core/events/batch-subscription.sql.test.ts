/** Batch subscriptions: several events in one handler invocation and one transaction. */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import { contract } from '../../../src/calls/model/contract.ts'
import { event } from '../../../src/core/model/event.ts'
import { service } from '../../../src/services/model/service.ts'
import type { SqlExecutor } from '../../../src/core/model/executor.ts'
import { system } from '../../../src/services/model/system.ts'
import { subscribe } from '../../../src/core/model/subscription.ts'
import { subscribeBatch } from '../../../src/core/model/batch-subscription.ts'
import { BATCH_MEDIA_TYPE, writeEnvelopes } from '../../../src/core/events/envelope/envelope.ts'
import type { Message } from '../../../src/core/events/envelope/message.ts'
import { engines } from '../../support/databases.ts'
import {
  clear,
  eventDatabase,
  eventSystem,
  incomingRequest,
  manualWorld,
  orders,
  createTestContext,
  type Step,
  outboxSize,
} from '../../support/event-world.ts'
import { eventually } from '../../support/eventually.ts'
import { receive } from '../../support/service-server.ts'

const inventory = contract('inventory', { counted: event({ payload: orders.placed.payload }) })
const { orders: producer } = eventSystem()
const { db } = producer

function message(n: number, name = 'placed'): Message {
  return {
    id: `event-${n}`,
    edge: 'orders>inventory',
    event: `orders.${name}`,
    key: 'k',
    payload: { key: 'k', n },
    time: '2026-01-01T00:00:00.000Z',
    traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
    attempt: 1,
  }
}

const insert = (tx: unknown, steps: readonly Step[]) =>
  // `eventSystem` declares a plain SQL database.
  (tx as SqlExecutor).query(
    'insert into seen (key, n) select * from unnest($1::text[], $2::int[])',
    [steps.map(({ key }) => key), steps.map(({ n }) => n)],
  )

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())

  /** `placed` goes to a batch handler, which calls `check` last. `noted` goes to an ordinary handler. */
  function createConsumer(maxSize = 100, check = (_steps: readonly Step[]): unknown => undefined) {
    const batches: number[][] = []
    const subscriber = service(inventory, db, {
      handlers: {},
      subscriptions: [
        subscribeBatch(
          orders.placed,
          async ({ tx, events, emit }) => {
            const steps = events.map(({ event: step }) => step)
            batches.push(steps.map(({ n }) => n))
            await insert(tx, steps)
            for (const step of steps) emit.counted(step)
            await check(steps)
          },
          { maxSize },
        ),
        subscribe(orders.noted, async ({ tx, event: step }) => void (await insert(tx, [step]))),
      ],
    })
    const mail = service(contract('mail', {}), db, {
      handlers: {},
      subscriptions: [subscribe(inventory.counted, () => {})],
    })
    const shop = system('shop', { services: [producer, subscriber, mail] })
    const serviceContext = createTestContext(
      { system: shop, service: subscriber },
      { world: manualWorld(), database },
    )
    // Each context stands for another instance.
    const deliver = (messages: readonly Message[]) =>
      receive(
        { ...serviceContext },
        incomingRequest(writeEnvelopes(messages, 'orders'), { 'content-type': BATCH_MEDIA_TYPE }),
      )
    return { batches, deliver }
  }

  const seen = async () =>
    (await database.query<{ n: number }>('select n from seen order by place')).rows.map(
      ({ n }) => n,
    )

  describe(`batch subscriptions on ${engine.name}`, () => {
    beforeEach(() => clear(database))

    test('a batch has at most maxSize events, and commits with the events that it emits', async () => {
      const { batches, deliver } = createConsumer(2)

      const response = await deliver([1, 2, 3, 4, 5].map((n) => message(n)))

      assert.equal(response.status, 204)
      assert.deepEqual(batches, [[1, 2], [3, 4], [5]])
      assert.equal(await outboxSize(database), 5)
      const transactions = await database.query('select distinct xmin::text from hf.inbox')
      assert.equal(transactions.rowCount, 3)
    })

    test('a batch leaves out events that were consumed, canceled or repeated', async () => {
      const { batches, deliver } = createConsumer()
      await deliver([message(1)])
      await database.query(
        `insert into hf.inbox (id, kind, state) values (hf.inbox_id('event:orders>inventory', 'event-3'), 0, 'cancelled')`,
      )

      await deliver([1, 2, 2, 3, 4].map((n) => message(n)))
      const again = await deliver([1, 2, 3, 4].map((n) => message(n)))

      assert.deepEqual(batches, [[1], [2, 4]])
      assert.equal(again.headers['holdfast-duplicate'], 'true')
    })

    test('events of one key stay in order across a batch handler and an ordinary handler', async () => {
      const { batches, deliver } = createConsumer()

      await deliver([message(1), message(2), message(3, 'noted'), message(4)])

      assert.deepEqual(batches, [[1, 2], [4]])
      assert.deepEqual(await seen(), [1, 2, 3, 4])
    })

    test('handler-failure-affects-one-key: the events of a failed batch run again one by one, and a failure stops only its key', async () => {
      const { batches, deliver } = createConsumer(100, (steps) =>
        assert.ok(steps.every(({ n }) => n !== 2)),
      )

      const { body } = await deliver(
        ['a', 'b', 'b', 'c'].map((key, index) => ({ ...message(index + 1), key })),
      )

      const { results } = JSON.parse(new TextDecoder().decode(body))
      assert.deepEqual(
        results.map(({ result }: { result: string }) => result),
        ['done', 'failed', 'later', 'done'],
      )
      assert.deepEqual(batches, [[1, 2, 3, 4], [1], [2], [4]])
      assert.deepEqual(await seen(), [1, 4])
      assert.equal(await outboxSize(database), 2)
    })

    if (!engine.isConcurrent) return

    test('concurrent deliveries of one batch commit each event once', async () => {
      const lockWaits = `select 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
      const started = Promise.withResolvers<void>()
      const mayEnd = Promise.withResolvers<void>()
      const { batches, deliver } = createConsumer(100, () => (started.resolve(), mayEnd.promise))

      const first = deliver([message(1), message(2)])
      await started.promise
      const second = deliver([message(1), message(2), message(3)])
      await eventually(async () => (await database.query(lockWaits)).rowCount > 0)
      mayEnd.resolve()
      await Promise.all([first, second])

      assert.deepEqual(batches, [[1, 2], [3]])
    })
  })
}

const declare = (options: object) => () => subscribeBatch(orders.placed, () => {}, options)

test('invalid options of a batch subscription are rejected', () => {
  for (const maxSize of [0, 1.5, 101, Number.NaN])
    assert.throws(declare({ maxSize }), /maxSize must be an integer from 1 to 100/)
  assert.throws(declare({ size: 5 }), /unknown option 'size'/)
  assert.throws(
    () => subscribeBatch(orders.placed, { ask() {}, run() {} } as never),
    /must be a function/,
  )
})

test('concurrency must be an integer from 1 to 1,000', () => {
  for (const concurrency of [0, 1.5, 1_001, Number.NaN])
    assert.throws(declare({ concurrency }), /concurrency must be an integer from 1 to 1000/)
})
