/**
 * Tests what happens to schedules while the simulator skips idle time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Duration, event, schedule, subscribe } from 'holdfast'
import { contract, service, sql, system } from 'holdfast/services'
import { type SimulateOptions, simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { byLevel } from '../../support/level.ts'
import { assertProtected } from '../../support/seeds.ts'

const jobs = contract('jobs', { later: event({ payload: z.object({}) }) })
const database = sql({ migrations: new URL('./reminders/migrations/', import.meta.url) })

/** Sleeps next to a schedule, and returns the number of committed runs in each seed. */
async function countRuns(
  { cron, sleep, delay }: { cron: string; sleep: Duration; delay?: Duration },
  options: Partial<SimulateOptions> = {},
): Promise<readonly number[]> {
  const tick = service(jobs, database, {
    handlers: {},
    subscriptions: [subscribe(jobs.later, () => {})],
    schedules: [
      schedule({
        name: 'tick',
        cron,
        missed: 'latest',
        run: async ({ tx, scheduledAt, emit }) => {
          await tx.query(`insert into log (id, what) values ($1, 'ran')`, [
            scheduledAt.toISOString(),
          ])
          if (delay !== undefined) emit.later({}, { delay })
        },
      }),
    ],
  })
  const runs: number[] = []
  const result = await simulate(system('ticking', { services: [tick] }), {
    seeds: 1,
    faults: [],
    allow: { emptyWorkload: true },
    workload: (w) => w.sleep(sleep),
    finally: {
      count: async (check) => void runs.push((await check.sql('jobs')`select from log`).length),
    },
    ...options,
  })
  if (options.faults === undefined) assert.deepEqual(result.violations, [])
  else assertProtected(result, options.faults)
  return runs
}

test('a daily schedule runs in every slot, also under faults', async () => {
  assert.deepEqual(await countRuns({ cron: '0 3 * * *', sleep: '5d' }), [5])
  assert.deepEqual(await countRuns({ cron: '0,5 9 * * *', sleep: '3d' }), [6])
  const faults = ['crash', 'sql-error', 'db-connection-lost', 'process-pause'] as const
  const seeds = byLevel({ push: 1, full: 4 })
  const runs = await countRuns({ cron: '0 3 * * *', sleep: '3d' }, { seeds, faults })
  assert.deepEqual(runs, Array(seeds).fill(3))
})

test('a schedule that runs every minute misses the skipped slots', async () => {
  const [runs = 0] = await countRuns({ cron: '* * * * *', sleep: '72h' })

  assert.ok(runs >= 3 && runs <= 6, `${runs} runs`)
})

test('a schedule that emits a delayed event in every slot does not keep the run alive', async () => {
  await countRuns({ cron: '* * * * *', sleep: '2m', delay: '1h' })
})
