import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { nameFromHere, regressionSeeds } from './regressions.ts'

test('the seeds beside a scenario are its own, by its name alone or with its folder', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-seeds-'))
  const long = nameFromHere(folder, 'app')
  const lines = ['app, 7, -, twice', 'other, 8, -, once', `${long}, 9, -, late`, 'app, 7, -, again']
  try {
    await writeFile(join(folder, 'seeds.txt'), lines.join('\n'))

    assert.deepEqual(await regressionSeeds(folder, 'app'), [7, 9])
  } finally {
    await rm(folder, { recursive: true })
  }
})

test('two programs of one name in two folders are told apart', () => {
  assert.notEqual(nameFromHere('one', 'app'), nameFromHere('two', 'app'))
})
