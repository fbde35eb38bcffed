import assert from 'node:assert/strict'
import { test } from 'node:test'
import { judgeVersion } from './server-checks.ts'

test('an old PostgreSQL version fails, and an untested one is unknown', () => {
  const statuses = [13, 14, 18, 19].map((major) => judgeVersion(major).status)

  assert.deepEqual(statuses, ['fail', 'pass', 'pass', 'unknown'])
})
