import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cachedDataVersionTag } from 'node:v8'
import { withLateOptimization } from './late-optimization.ts'

test("V8's flags have their earlier values afterward, even if opening fails", async () => {
  // The tag includes a hash of the flags.
  const before = cachedDataVersionTag()

  const during = await withLateOptimization(async () => cachedDataVersionTag())
  await assert.rejects(withLateOptimization(async () => assert.fail()))

  assert.notEqual(during, before)
  assert.equal(cachedDataVersionTag(), before)
})
