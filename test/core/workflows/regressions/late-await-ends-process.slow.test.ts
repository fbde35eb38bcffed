import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { NODE_FLAGS } from '../../../support/node-options.ts'

test("a helper that is awaited late ends no process, but the application's own rejection still does", () => {
  const script = fileURLToPath(new URL('../late-await.ts', import.meta.url))
  const { stdout, stderr, status } = spawnSync(process.execPath, [...NODE_FLAGS, script], {
    encoding: 'utf8',
  })

  assert.match(
    stdout,
    /^full\n.*threw TypeError: a bug.*\n.*has failed, but it is not awaited.*\n$/,
    stderr,
  )
  assert.match(stderr, /from the application/)
  assert.equal(status, 1)
})
