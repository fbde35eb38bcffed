import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { qualifyName, loadRegressionSeeds } from './regressions.ts'

test('seeds.txt entries match a scenario by its name, with or without its folder', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-seeds-'))
  const qualified = qualifyName(folder, 'app')
  const lines = [
    'app, 7, -, twice',
    'other, 8, -, once',
    `${qualified}, 9, -, late`,
    'app, 7, -, again',
  ]
  try {
    await writeFile(join(folder, 'seeds.txt'), lines.join('\n'))

    assert.deepEqual(await loadRegressionSeeds({ folder, system: { name: 'app' } }), [7, 9])
  } finally {
    await rm(folder, { recursive: true })
  }
})

test('programs with the same name in different folders have different qualified names', () => {
  assert.notEqual(qualifyName('one', 'app'), qualifyName('two', 'app'))
})
