import assert from 'node:assert/strict'
import { test } from 'node:test'
import { replace } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { latency } from '../latency.ts'
import { bureau, loans, recipe } from './system.ts'

test('only a slow call gets a notice, and it still runs once', async () => {
  let calls = 0
  const score = (id: string): Promise<number> =>
    latency(id === 'slow' ? 300_000 : 1_000).then(() => (calls += 1))
  await using app = await startTestSystem(recipe, {
    replacements: [replace(bureau, () => ({ score }))],
  })
  for (const id of ['fast', 'slow']) await app.client(loans).apply({ id })
  await app.advance('10m')

  assert.deepEqual(app.events(loans.delayed), [{ id: 'slow' }])
  assert.deepEqual([calls, (await app.sql('loans')`select from checks`).length], [2, 2])
})
