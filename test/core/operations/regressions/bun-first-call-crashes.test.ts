/** `holdfast/node` refuses Bun and Deno when it loads, and not with a crash at the first call. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'

for (const runtime of ['Bun', 'Deno']) {
  test(`the library names ${runtime} as the problem`, async () => {
    const program = `process.versions.${runtime.toLowerCase()} = '1.5.0'; await import('holdfast/node')`
    const flags = ['--conditions=holdfast-src', '--input-type=module', '--eval', program]

    await assert.rejects(promisify(execFile)(process.execPath, flags), {
      stderr: new RegExp(`needs Node 24 or later, but this is ${runtime} 1\\.5\\.0`),
    })
  })
}
