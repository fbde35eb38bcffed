/**
 * Tests how the CLI exits when it cannot write its output.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { test } from 'node:test'

const FULL = '/dev/full'

const flags = ['--conditions=holdfast-src', 'src/cli/main.ts', 'export', 'openapi']

test('the CLI exits with 3 if a full disk truncates its output', () => {
  const disk = openSync(FULL, 'w')

  const { status, stderr } = spawnSync(process.execPath, [...flags, 'examples/bank'], {
    stdio: ['ignore', disk, 'pipe'],
    encoding: 'utf8',
  })

  closeSync(disk)
  assert.equal(status, 3)
  assert.match(stderr, /^the output is incomplete: ENOSPC.*\n$/)
})

test('the CLI also exits with 3 if it cannot write the error to stderr', () => {
  const disk = openSync(FULL, 'w')

  const { status } = spawnSync(process.execPath, [...flags, 'examples/bank'], {
    stdio: ['ignore', disk, disk],
  })

  closeSync(disk)
  assert.equal(status, 3)
})
