import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConsumerInfo, StreamInfo } from '@nats-io/jetstream'
import { recreateConsumer } from './consumer-health.ts'

const names = {
  stream: 'shop-orders-inventory',
  subject: 'shop-orders-inventory.0',
  consumer: 'part-0',
}

/**
 * Counts the consumers that are created when the first `emptyLeaders` leaders see none of the
 * pending messages.
 */
async function countRecreations(emptyLeaders: number, pending: number): Promise<number> {
  let created = 0
  const manager = {
    consumers: {
      delete: async () => true,
      add: async () => {
        created += 1
        return { num_pending: created > emptyLeaders ? pending : 0 } as ConsumerInfo
      },
    },
    streams: {
      info: async () =>
        ({ state: { subjects: { [names.subject]: pending } } }) as unknown as StreamInfo,
    },
  }
  await recreateConsumer(manager, names, {})
  return created
}

test('W3: a consumer is recreated until it sees the pending messages, up to a limit', async () => {
  assert.equal(await countRecreations(0, 45), 1)
  assert.equal(await countRecreations(2, 45), 3)
  assert.equal(await countRecreations(0, 0), 1)
  assert.equal(await countRecreations(99, 45), 10)
})
