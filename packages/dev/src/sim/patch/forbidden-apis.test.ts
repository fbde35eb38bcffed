import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { test } from 'node:test'
import { smallWorld } from '../../../../../test/support/small-world.ts'

/** A path that cannot be written, in case a write is not blocked. */
const UNWRITABLE_PATH = '/nowhere/file'

/**
 * Runs `attempt` in a simulated process and returns the violations, without their source locations.
 */
async function collectViolations(attempt: () => unknown): Promise<readonly string[]> {
  const world = smallWorld({ a: () => void attempt() })
  await world.run(10)
  return world.violations.map((each) => each.replace(/ at \S+$/, ''))
}

test('synchronous file writes are rejected, because files survive a crash', async () => {
  const attempts = [
    () => fs.openSync(UNWRITABLE_PATH, 'w'),
    () => fs.openSync(UNWRITABLE_PATH, fs.constants.O_RDWR),
    () => fs.cpSync(UNWRITABLE_PATH, `${UNWRITABLE_PATH}-2`),
  ]

  for (const attempt of attempts) {
    assert.deepEqual(await collectViolations(attempt), ['unsimulated-io a#1: wrote a real file'])
  }
})

test('a file-backed database is rejected, because it survives a crash', async () => {
  const folder = fs.mkdtempSync(join(tmpdir(), 'holdfast-'))

  try {
    const database = new DatabaseSync(join(folder, 'app.db'))
    const violations = await collectViolations(() => database.exec('create table a (b)'))
    database.close()
    assert.match(violations.join(), /^unsimulated-io a#1: used a database in a real file/)
  } finally {
    fs.rmSync(folder, { recursive: true })
  }
})

test('reading a file and using an in-memory database are allowed', async () => {
  assert.deepEqual(
    await collectViolations(() => fs.closeSync(fs.openSync(import.meta.filename, 'r'))),
    [],
  )
  assert.deepEqual(await collectViolations(() => new DatabaseSync(':memory:').exec('select 1')), [])
})
