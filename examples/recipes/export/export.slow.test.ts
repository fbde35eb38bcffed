import assert from 'node:assert/strict'
import { test } from 'node:test'
import { replace } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { latency } from '../latency.ts'
import { recipe, reports, storage } from './system.ts'

test('an export shows its progress, and repeats no part after an error', async () => {
  const names: string[] = []
  let isDown = true
  const put = async (name: string): Promise<void> => {
    if (isDown && names.length === 2)
      await latency(10_000).then(() => assert.fail('storage is down'))
    names.push(name)
  }
  await using app = await startTestSystem(recipe, {
    replacements: [replace(storage, () => ({ put }))],
    allow: { errors: [{ operation: 'reports#exportOrders', error: /storage is down/ }] },
  })
  await app.sql('reports')`insert into orders select n, 100 from generate_series(1, 2500) as n`
  const id = await app.client(reports).start({}, { idempotencyKey: 'k' })
  await app.advance('5s')
  assert.deepEqual(await app.client(reports).status({ id }), { status: 'running', rows: 2_000 })

  isDown = false
  await app.advance('20s')
  assert.deepEqual(
    names,
    [0, 1, 2].map((part) => `${id}/${part}.csv`),
  )
  assert.deepEqual(await app.sql('reports')`select parts from exports`, [{ parts: 3 }])
})
