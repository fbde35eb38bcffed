/**
 * What becomes of output that nobody can take, through the program itself.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { test } from 'node:test'

const FULL = '/dev/full'

const flags = [
  '--conditions=holdfast-src',
  'packages/holdfast/src/cli/main.ts',
  'export',
  'openapi',
]

test('output that a full disk cut off is no success', () => {
  const disk = openSync(FULL, 'w')

  const { status, stderr } = spawnSync(process.execPath, [...flags, 'examples/bank'], {
    stdio: ['ignore', disk, 'pipe'],
    encoding: 'utf8',
  })

  closeSync(disk)
  assert.equal(status, 3)
  assert.match(stderr, /^the output is incomplete: ENOSPC.*\n$/)
})

test('nor is it an accident where nobody can be told of it', () => {
  const disk = openSync(FULL, 'w')

  const { status } = spawnSync(process.execPath, [...flags, 'examples/bank'], {
    stdio: ['ignore', disk, disk],
  })

  closeSync(disk)
  assert.equal(status, 3)
})
