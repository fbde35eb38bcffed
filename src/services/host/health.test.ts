import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Database } from '../../core/db/database.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { createHealth } from './health.ts'

test('health-probes-are-cached: only one probe runs, however long the database takes to respond', async () => {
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

const readOnly = {
  query: async (text: string) => {
    if (!text.startsWith('select')) throw new HoldfastError('HF_DB_READ_ONLY', { detail: 'test' })
  },
} as unknown as Database

test('on a read-only database, a service is ready for queries but not for events', async () => {
  const stalled = { status: 'stalled', problems: [] } as const
  const checks = createHealth(
    readOnly,
    new ManualWorld(),
    () => 'ready',
    () => stalled,
  )

  const { ready, writes, code } = await checks.readiness()

  assert.deepEqual([ready, writes, code], [true, 'down', 'HF_DB_READ_ONLY'])
  assert.equal((await checks.consumerReadiness()).status, 503)
})

test('after failReadiness, only /readyz fails', async () => {
  const checks = createHealth(readOnly, new ManualWorld(), () => 'ready')
  const statusOf = async (path: string) => (await checks.handle({ method: 'GET', path }))?.status
  assert.equal(await statusOf('/readyz'), 200)

  checks.failReadiness()

  assert.equal(await statusOf('/readyz'), 503)
  assert.equal(await statusOf('/livez'), 200)
  assert.equal(await statusOf('/orders'), undefined, 'the request is passed on')
})
