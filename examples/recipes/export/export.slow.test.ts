import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { latency } from '../latency.ts'
import { exportOrders, storage } from './jobs.ts'

const migrations = new URL('./migrations/', import.meta.url)

test('an export shows its progress, and repeats no part after an error', async (t) => {
  const names: string[] = []
  let isDown = true
  t.mock.method(storage, 'put', async (name: string) => {
    if (isDown && names.length === 2)
      await latency(10_000).then(() => assert.fail('storage is down'))
    names.push(name)
  })
  await using app = await startTestSystem(
    { jobs: [exportOrders], migrations },
    {
      allow: { errors: [{ operation: 'worker#exportOrders', error: /storage is down/ }] },
    },
  )
  await app.sql('worker')`insert into orders select n, 100 from generate_series(1, 2500) as n`
  const { id } = await app.jobs.enqueue(exportOrders, {})
  await app.advance('5s')
  const found = await app.jobs.get(exportOrders, id)
  assert.deepEqual([found?.status, found?.progress?.done], ['running', 2_000])

  isDown = false
  await app.advance('20s')
  assert.deepEqual(
    names,
    [0, 1, 2].map((part) => `${id}/${part}.csv`),
  )
  assert.deepEqual(await app.sql('worker')`select parts from exports`, [{ parts: 3 }])
})
