/** A subscription accepted retries that could never run, and its event expired without the handler's error. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, job, subscribe } from 'holdfast'
import { contract } from 'holdfast/services'
import { z } from 'zod'
import { totalDelayMs } from '../../../../src/core/model/retry-policy.ts'
import { openRigs } from '../../../conformance/attempts/rig.ts'

const startRig = await openRigs()
const { placed } = contract('orders', { placed: event({ payload: z.object({}) }) })

test('retries that outlast an event are rejected when they are declared', () => {
  for (const retry of [
    ['1d', '3d', '7d'],
    ['7d'],
    { maxAttempts: 200 },
    { maxDuration: '8d' },
  ] as const)
    assert.throws(() => subscribe(placed, () => {}, { retry }), /expires after 7 days/)
  for (const retry of [
    ['1d', '5d'],
    { maxAttempts: 150 },
    { maxAttempts: 200, maxDuration: '3d' },
  ] as const)
    subscribe(placed, () => {}, { retry })
})

test('a job gets all the attempts that it declares, however long they take', () => {
  const { retry } = job({ name: 'remind', retry: { maxAttempts: 200 }, run() {} })
  assert.equal(totalDelayMs(retry), (4_095 + 187 * 3_600) * 1_000)
  assert.ok(retry.maxDurationMs > totalDelayMs(retry))
})

test('a retryAfter beyond the expiry makes a dead letter at once', async () => {
  await using rig = await startRig('event handler', { run: ({ retryAfter }) => retryAfter('8d') })
  await rig.assertState({ status: 'failed', starts: 1 })
  assert.match((await rig.read()).error ?? '', /^HF_RETRY_REQUESTED.*at most 7 days/)
})
