/**
 * Tests the PostgreSQL engine on two published bugs, and on the versions that fixed them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate, type SimulationResult } from 'holdfast-dev/sim'
import { byLevel } from '../../support/level.ts'
import { selectSimulatorPrograms } from '../../support/postgres-server.ts'
import { findFailure } from '../../support/seeds.ts'
import { noServices } from '../../support/sim-statements.ts'

selectSimulatorPrograms()

async function start(
  queue: string,
  instances: number,
  seeds: number | readonly number[],
): Promise<Pick<SimulationResult, 'violations'>> {
  const env = { QUEUE: queue, DATABASE_URL: 'postgres://db/app' }
  const { violations, unconfirmed } = await simulate(noServices, {
    database: 'postgres',
    programs: { app: { entry: new URL('./programs/job-queue.ts', import.meta.url), env } },
    instances: { app: instances },
    seeds,
    faults: [],
    workload: (w) => w.request('app', { path: '/' }),
  })
  return { violations: [...violations, ...unconfirmed] }
}

/** Returns the failure of the old version, and asserts that the current version passes its seed. */
async function compare(old: string, current: string, instances: number): Promise<string> {
  const { violations } = await findFailure({ recorded: 1, searchUpTo: 3 }, (seeds) =>
    start(old, instances, seeds),
  )
  const [{ seed, detail } = assert.fail()] = violations
  const fixed = await start(current, instances, byLevel({ push: [seed], full: 3 }))
  assert.deepEqual(fixed.violations, [])
  return detail
}

test('workers of graphile-worker 0.16.6 that start at once collide, and those of the current version do not', async () => {
  const detail = await compare('graphile-worker-0.16', 'graphile-worker', 3)

  assert.match(detail, /exited after `create schema .* failed with 23505/)
})

test('createQueue deadlocks in pg-boss 10.3.2, and not in the current version', async () => {
  const detail = await compare('pg-boss-10', 'pg-boss', 1)

  assert.match(detail, /exited after `SELECT pgboss.create_queue.* failed with 40P01/)
})
