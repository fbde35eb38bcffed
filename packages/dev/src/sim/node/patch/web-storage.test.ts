import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInProcess } from '../../../../../../test/support/small-world.ts'

function visit(): readonly unknown[] {
  const before = sessionStorage.getItem('visits')
  sessionStorage.setItem('visits', '1')
  return [before, sessionStorage['visits'], sessionStorage.length, sessionStorage.key(0)]
}

test('each process starts with an empty `sessionStorage` of its own', async () => {
  const expected = [null, '1', 1, 'visits']

  assert.deepEqual([await runInProcess(visit), await runInProcess(visit)], [expected, expected])
  assert.equal(sessionStorage.length, 0)
})
