/**
 * Tests what happens to leaders while the simulator skips idle time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, service, sql, system } from 'holdfast/services'
import { leader } from 'holdfast/leaders'
import { simulate } from 'holdfast-dev/sim'
import { byLevel } from '../../support/level.ts'

const database = sql({ migrations: new URL('./reminders/migrations/', import.meta.url) })

test('a leader runs again before a long sleep ends, and the skipped rounds cost nothing', async () => {
  let rounds: number[] = []
  const jobs = service(contract('jobs', {}), database, {
    handlers: {},
    leaders: [leader('sweep', { every: '1s' }, () => void rounds.push(Date.now()))],
  })
  const { violations } = await simulate(system('leading', { services: [jobs] }), {
    seeds: byLevel({ push: 2, full: 4 }),
    faults: [],
    instances: { jobs: [1, 2] },
    allow: { emptyWorkload: true },
    workload: async (w) => {
      rounds = []
      await w.sleep('72h')
      assert.ok(Date.now() - (rounds.at(-1) ?? 0) < 2_000, 'no round has run since the skip')
      assert.ok(rounds.length < 60, `${rounds.length} rounds`)
    },
  })

  assert.deepEqual(violations, [])
})
