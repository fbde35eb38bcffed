/**
 * Tests the PostgreSQL engine on two published bugs, and on the versions that fixed them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate, type Violation } from 'holdfast-dev/sim'
import { selectSimulatorPrograms } from '../../support/postgres-server.ts'
import { noServices } from '../../support/sim-statements.ts'

selectSimulatorPrograms()

async function start(queue: string, instances: number): Promise<readonly Violation[]> {
  const env = { QUEUE: queue, DATABASE_URL: 'postgres://db/app' }
  const { violations, unconfirmed } = await simulate(noServices, {
    database: 'postgres',
    programs: { app: { entry: new URL('./programs/job-queue.ts', import.meta.url), env } },
    instances: { app: instances },
    seeds: 3,
    faults: [],
    workload: (w) => w.request('app', { path: '/' }),
  })
  return [...violations, ...unconfirmed]
}

test('workers of graphile-worker 0.16.6 that start at once collide, and those of the current version do not', async () => {
  const [violation] = await start('graphile-worker-0.16', 3)

  assert.match(violation?.detail ?? '', /exited after `create schema .* failed with 23505/)
  assert.deepEqual(await start('graphile-worker', 3), [])
})

test('createQueue deadlocks in pg-boss 10.3.2, and not in the current version', async () => {
  const [violation] = await start('pg-boss-10', 1)

  assert.match(
    violation?.detail ?? '',
    /exited after `SELECT pgboss.create_queue.* failed with 40P01/,
  )
  assert.deepEqual(await start('pg-boss', 1), [])
})
