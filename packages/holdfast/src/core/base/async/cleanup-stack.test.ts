/** Tests the order and the errors of `CleanupStack`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CleanupStack } from './cleanup-stack.ts'

test('every cleanup runs once and in reverse order, even after one has failed', async () => {
  const closed: string[] = []
  const stack = new CleanupStack()
  stack.defer(() => closed.push('first'))
  stack.defer(async () => Promise.reject(new Error('stuck')))
  stack.defer(async () => closed.push(await Promise.resolve('last')))

  await assert.rejects(stack.dispose(), /stuck/)
  await stack.dispose()

  assert.deepEqual(closed, ['last', 'first'])
})
