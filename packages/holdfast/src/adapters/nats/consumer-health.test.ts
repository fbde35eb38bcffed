import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConsumerInfo, StreamInfo } from '@nats-io/jetstream'
import { madeAnew } from './consumer-health.ts'

const place = {
  stream: 'shop-orders-inventory',
  subject: 'shop-orders-inventory.0',
  consumer: 'part-0',
}

/** Servers of which so many are asked to lead the consumer before one that has the messages. */
async function timesMade(blind: number, waiting: number): Promise<number> {
  let made = 0
  const manager = {
    consumers: {
      delete: async () => true,
      add: async () => {
        made += 1
        return { num_pending: made > blind ? waiting : 0 } as ConsumerInfo
      },
    },
    streams: {
      info: async () =>
        ({ state: { subjects: { [place.subject]: waiting } } }) as unknown as StreamInfo,
    },
  }
  await madeAnew(manager, place, {})
  return made
}

test('W3: a consumer is made anew until one sees what the stream keeps, and not for ever', async () => {
  assert.equal(await timesMade(0, 45), 1)
  assert.equal(await timesMade(2, 45), 3)
  assert.equal(await timesMade(0, 0), 1)
  assert.equal(await timesMade(99, 45), 10)
})
