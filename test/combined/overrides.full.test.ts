/**
 * Operator overrides on the combined system, with its tenants, shard moves and a rolling deploy.
 *
 * On a push, `simulation.slow.test.ts` runs this system with faults, and `test/core/operate/overrides` tests each override.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listOverrideTargets } from 'holdfast/internal'
import { simulate } from 'holdfast-dev/sim'
import { assertProtected } from '../support/seeds.ts'
import { FULL_SIZE, runWorkload, scenario } from './combined.sim.ts'
import { combined, declareSystem } from './system.ts'
import { createTenants } from './tenants.ts'
import { workOf } from '../../src/services/context/service-work.ts'

/** The overrides must begin while the tenants are still active. */
const LATEST_START_SECONDS = 15

test('random overrides during faults lose and repeat nothing', async () => {
  const result = await simulate(combined, {
    ...scenario,
    previousVersion: declareSystem(1),
    seeds: 2,
    async workload(w) {
      const overrides = combined.services
        .flatMap((each) => listOverrideTargets(workOf(combined, each)))
        .map(async ({ name, declared, filters }) => {
          if (w.random.float() < 0.5) return
          const ofCalls = declared.deadlineMs === undefined ? [] : [{ deadline: '3ms' } as const]
          const limits = w.random.pick<object>([
            { pause: true },
            { rate: 1 },
            { concurrency: 1 },
            ...ofCalls,
          ])
          const isForTenant = filters.includes('tenant') && w.random.float() < 0.5
          await w.sleep(`${1 + w.random.integer(LATEST_START_SECONDS)}s`)
          await w.override(name, { ...limits, ...(isForTenant && { tenant: 'acme' }), for: '8s' })
        })
      await Promise.all([runWorkload(w, FULL_SIZE), ...overrides])
    },
  })
  assertProtected(result, ['crash', 'shard-move'])
})

test("pausing one tenant's jobs delays that tenant and no other", async () => {
  const { violations } = await simulate(combined, {
    seeds: 1,
    faults: [],
    async workload(w) {
      const { honest } = createTenants({ ...w, sleep: (ms) => w.sleep(`${ms}ms`) })
      const expiry = w.override('wallets#receipt', { pause: true, tenant: 'acme', for: '12s' })
      await w.sleep('5s')
      const rounds = honest.map((tenant) => tenant.runRound())
      await w.sleep('6s')
      assert.deepEqual(
        honest.map((tenant) => tenant.rounds),
        [0, 1],
      )
      await Promise.all([expiry, ...rounds])
    },
  })
  assert.deepEqual(violations, [])
})
