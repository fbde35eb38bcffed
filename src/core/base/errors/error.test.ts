import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from './error.ts'

test('an error from another copy of Holdfast is recognized, and an imitation is not', async () => {
  const copy: typeof import('./error.ts') = await import(
    `${import.meta.resolve('./error.ts')}?copy`
  )

  assert.ok(isHoldfastError(new copy.HoldfastError('HF_USAGE', { detail: 'a' }), 'HF_USAGE'))
  assert.ok(!isHoldfastError(Object.assign(new Error('a'), { code: 'HF_USAGE' })))
})
