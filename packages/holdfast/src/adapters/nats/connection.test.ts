import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hasUnsafeReplication, isUnsupportedVersion } from './connection.ts'

test('versions are compared numerically, and an unknown version counts as old', () => {
  const versions = ['2.9.10', '2.10.25', '2.10.26', '2.10.26-RC.1', '2.12.0', '3.0.0', '']
  assert.deepEqual(versions.filter(hasUnsafeReplication), ['2.9.10', '2.10.25', ''])
  assert.deepEqual(
    ['2.8.4', '1.9.9', 'unknown', '2.9.0', '2.10.0', '3.0.0'].filter(isUnsupportedVersion),
    ['2.8.4', '1.9.9', 'unknown'],
  )
})
