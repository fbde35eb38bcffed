import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BatchSizer } from './batch-sizer.ts'

test('N1: the batch size stays between 1 and 100', () => {
  const sizer = new BatchSizer()

  for (let times = 0; times < 20; times += 1) sizer.recordFailure()
  const smallest = sizer.size
  for (let times = 0; times < 20; times += 1) sizer.recordSuccess(1)

  assert.deepEqual([smallest, sizer.size], [1, 100])
})

test('N2: a slow success halves the batch size, and a fast one doubles it', () => {
  const sizer = new BatchSizer()

  sizer.recordSuccess(501)
  const slow = sizer.size
  sizer.recordSuccess(500)

  assert.deepEqual([slow, sizer.size], [50, 100])
})

test('N2: a slow handler does not shrink batches below what the consumer runs at once', () => {
  const sizer = new BatchSizer(32)

  const sizes = Array.from({ length: 20 }, () => (sizer.recordSuccess(1_000), sizer.size))

  assert.equal(Math.min(...sizes), 25)
})
