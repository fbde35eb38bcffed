import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Database } from '../db/index.ts'
import { ManualWorld } from '../../../../test/support/manual-world.ts'
import { createHealth } from './health.ts'

test('L1: only one probe runs, however long the database takes to respond', async () => {
  const world = new ManualWorld()
  const { promise, resolve } = Promise.withResolvers<never>()
  let queries = 0
  const unresponsive = {
    query: () => {
      queries += 1
      return promise
    },
  }
  // The health checks use only `query`.
  const checks = createHealth(unresponsive as unknown as Database, world, () => 'ready')

  const first = checks.readiness()
  await world.advance(1_500)
  const second = checks.readiness()
  assert.equal(queries, 1)
  resolve(undefined as never)
  await Promise.all([first, second])
  await world.advance(900)
  await checks.readiness()
  assert.equal(queries, 1, 'the result is cached for one second')
  await world.advance(200)
  await checks.readiness()

  assert.equal(queries, 2)
})
