import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from '../../base/errors/index.ts'
import { divideFailedBatch, toUnsafeRetryError } from './unsafe-retry.ts'

test('a duplicate with another key does not show that the events before it have committed', () => {
  const error = new HoldfastError('HF_OVERRIDE_UNSAFE_RETRY', { detail: 'test' })
  const stopped = { id: '1', key: 'a' }
  const untried = { id: '2', key: 'b' }
  assert.deepEqual(
    divideFailedBatch(
      [stopped, untried, { id: '1', key: 'b' }],
      toUnsafeRetryError({ error, ids: ['1'] }),
    ),
    { unsafe: [stopped], committed: [], waiting: [], others: [untried] },
  )
})
