import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isForgetful, isOld } from './connection.ts'

test('versions are compared number by number, and one that says nothing is old', () => {
  const versions = ['2.9.10', '2.10.25', '2.10.26', '2.10.26-RC.1', '2.12.0', '3.0.0', '']
  assert.deepEqual(versions.filter(isForgetful), ['2.9.10', '2.10.25', ''])
  assert.deepEqual(['2.8.4', '1.9.9', 'unknown', '2.9.0', '2.10.0', '3.0.0'].filter(isOld), [
    '2.8.4',
    '1.9.9',
    'unknown',
  ])
})
