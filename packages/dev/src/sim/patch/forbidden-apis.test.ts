import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { test } from 'node:test'
import { smallWorld } from '../../../../../test/support/small-world.ts'

/** Where nothing can be written, if somebody should try. */
const NOWHERE = '/nowhere/file'

/** What a process is accused of that does this, without the place. */
async function accusedOf(attempt: () => unknown): Promise<readonly string[]> {
  const world = smallWorld({ a: () => void attempt() })
  await world.run(10)
  return world.violations.map((each) => each.replace(/ at \S+$/, ''))
}

test('files that are written at once are refused, too, since they outlive a crash', async () => {
  const attempts = [
    () => fs.openSync(NOWHERE, 'w'),
    () => fs.openSync(NOWHERE, fs.constants.O_RDWR),
    () => fs.cpSync(NOWHERE, `${NOWHERE}-2`),
  ]

  for (const attempt of attempts) {
    assert.deepEqual(await accusedOf(attempt), ['escape a#1: wrote a real file'])
  }
})

test('a database in a file is refused, since it outlives a crash', async () => {
  const folder = fs.mkdtempSync(join(tmpdir(), 'holdfast-'))

  try {
    const database = new DatabaseSync(join(folder, 'app.db'))
    const accused = await accusedOf(() => database.exec('create table a (b)'))
    database.close()
    assert.match(accused.join(), /^escape a#1: used a database in a real file/)
  } finally {
    fs.rmSync(folder, { recursive: true })
  }
})

test('who reads a file, or keeps a database in memory, is left alone', async () => {
  assert.deepEqual(await accusedOf(() => fs.closeSync(fs.openSync(import.meta.filename, 'r'))), [])
  assert.deepEqual(await accusedOf(() => new DatabaseSync(':memory:').exec('select 1')), [])
})
