import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sendBatch } from './send-batch.ts'
import { BATCH_BYTES_MAX } from './batch-sizer.ts'
import type { OutboxRow } from '../../execution/outbox/reader.ts'

/** Creates a row whose key is the first letter of its ID. */
function createRow(id: string, overrides: Partial<OutboxRow> = {}): OutboxRow {
  const headers = { event: 'orders.placed', traceparent: '', time: '' }
  const rest = {
    partition: 0,
    payload: {},
    bytes: 10,
    headers,
    attempts: 0,
    hasFailed: false,
    isCrashSuspect: false,
    ageMs: 0,
  }
  return { seq: id, id, key: id.slice(0, 1), ...rest, ...overrides }
}

/** Sends the batch and records the message IDs of each request. */
async function send(
  batch: readonly OutboxRow[],
  fails: (ids: string) => boolean = () => false,
  deferredType = '',
): Promise<Record<'requests' | 'delivered' | 'undelivered' | 'deferred', string[]>> {
  const requests: string[] = []
  const request = async (messages: readonly OutboxRow[]): Promise<void> => {
    const ids = messages.map(({ id }) => id).join(' ')
    requests.push(ids)
    if (fails(ids)) throw new Error('no')
  }
  const sent = await sendBatch(batch, {
    sendOne: (message) => request([message]),
    sendMany: request,
    batchSizeMax: () => 3,
    lanes: 1,
    keysPerLane: 4,
    shouldContinue: () => true,
    findDeferralReason: ({ headers }) => (headers.event === deferredType ? 'failing' : undefined),
  })
  return {
    requests,
    delivered: sent.delivered.map(({ id }) => id),
    undelivered: sent.undelivered.map(({ message }) => message.id),
    deferred: sent.deferred.map(({ message }) => message.id),
  }
}

test('the messages of a key with an earlier failure are sent individually and in order', async () => {
  const batch = [
    createRow('a1'),
    createRow('b1', { attempts: 1 }),
    createRow('b2'),
    createRow('a2'),
  ]

  const { requests } = await send(batch)

  assert.deepEqual(requests, ['a1 a2', 'b1', 'b2'])
})

test('D1: a deferred message blocks later messages with its key', async () => {
  const headers = { event: 'orders.noted', traceparent: '', time: '' }
  const batch = [
    createRow('a1'),
    createRow('b1'),
    createRow('a2', { headers }),
    createRow('a3'),
    createRow('b2'),
  ]

  const { requests, deferred } = await send(batch, () => false, 'orders.noted')

  assert.deepEqual([requests, deferred], [['b1 b2', 'a1'], ['a2']])
})

test('D1: a failed batch is resent one message at a time before any later message is sent', async () => {
  const batch = ['a1', 'b1', 'c1', 'a2', 'b2'].map((id) => createRow(id))

  const { requests, delivered, undelivered } = await send(batch, (ids) => ids.includes('b1'))

  assert.deepEqual(requests, ['a1 b1 c1', 'a1', 'b1', 'c1'])
  assert.deepEqual([delivered, undelivered], [['a1', 'c1'], ['b1']])
})

test('batches are limited by message count and by size', async () => {
  const large = { bytes: BATCH_BYTES_MAX }
  const batch = [createRow('a1'), createRow('a2', large), createRow('a3', large), createRow('a4')]
  const many = ['b1', 'b2', 'b3', 'b4'].map((id) => createRow(id))

  assert.deepEqual((await send(batch)).requests, ['a1', 'a2', 'a3', 'a4'])
  assert.deepEqual((await send(many)).requests, ['b1 b2 b3', 'b4'])
})
