/** Tests which reports of held events `holdfast dev` prints. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createHoldFilter } from './format-event.ts'

test('a held subscription is printed every 30 seconds, and a failure every time', () => {
  const isRepeated = createHoldFilter()
  const held = {
    type: 'event.delivery_failed',
    service: 'orders',
    edge: 'orders>ledger',
    event: 'orders.paid',
    id: '1',
    key: '',
    attempts: 0,
    retryInMs: 1_000,
    error: 'HF_OVERRIDE_ACTIVE: paused',
  } as const
  assert.deepEqual(
    [0, 29_000, 30_000].map((nowMs) => isRepeated(held, nowMs)),
    [false, true, false],
  )
  assert.equal(isRepeated({ ...held, event: 'orders.placed' }, 30_000), false)
  assert.equal(isRepeated({ ...held, error: 'HF_HANDLER_FAILED' }, 30_000), false)
})
