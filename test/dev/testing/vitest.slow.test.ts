/**
 * Runs the test kit under the real Vitest.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'

test('the test kit works under Vitest', async () => {
  const vitest = join(import.meta.dirname, '../../../node_modules/vitest/vitest.mjs')
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [vitest, 'run', '--configLoader', 'native'],
    { cwd: join(import.meta.dirname, 'vitest'), env: { ...process.env, NO_COLOR: '1' } },
  ).catch((error: unknown) =>
    assert.fail(`${String(error)}\n${Reflect.get(Object(error), 'stdout')}`),
  )

  assert.match(stdout, /Tests +5 passed \(5\)/)
})
