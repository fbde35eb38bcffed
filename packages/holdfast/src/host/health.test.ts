import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Database } from '../db/index.ts'
import { ManualWorld } from '../../../../test/support/manual-world.ts'
import { health } from './health.ts'

test('L1: however long the database is silent, it is asked once', async () => {
  const world = new ManualWorld()
  const { promise, resolve } = Promise.withResolvers<never>()
  let asked = 0
  const silent = {
    query: () => {
      asked += 1
      return promise
    },
  }
  // Of a database, health uses nothing else.
  const vital = health(silent as unknown as Database, world, () => 'ready')

  const first = vital.readiness()
  await world.advance(1_500)
  const second = vital.readiness()
  assert.equal(asked, 1)
  resolve(undefined as never)
  await Promise.all([first, second])
  await world.advance(900)
  await vital.readiness()
  assert.equal(asked, 1, 'its answer is kept for a second')
  await world.advance(200)
  await vital.readiness()

  assert.equal(asked, 2)
})
