/** The ordinary week of `week.ts` at its full length, in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { byLevel } from '../support/level.ts'
import { runScript } from '../support/scripted-simulation.ts'
import { createWeekSystem, office } from './system.ts'
import { Vendor } from './vendor.ts'
import { type Deployment, SIZE, Week } from './week.ts'

const HOUR_MS = 3_600_000

/** On a push, the week on real processes has the larger size. */
const size = byLevel({ push: { tenants: 40, importItems: 200, outageTenants: 1 }, full: SIZE })

test('in an ordinary week, nothing runs twice, no tenant starves, and only the bad item needs an operator', async () => {
  const vendor = new Vendor()
  const system = createWeekSystem((kind, item) => vendor.receive({ kind, item }))
  const options = {
    instances: { office: 2 },
    // As in a generated deployment. The default fits a platform that allows 10 seconds, which the slow calls exceed.
    environment: { HOLDFAST_SHUTDOWN_GRACE_MS: '25000' },
    // This also raises the simulator's limit of steps, which thousands of items exceed.
    maxTimerWaits: byLevel({ push: 3_000, full: 20_000 }),
    allow: {
      errors: ['office#deliver', 'office:dispatch/send', 'office<office.due'].map((operation) => ({
        operation,
        error: /the vendor has rejected/,
      })),
    },
  }
  await runScript(system, options, async (cluster) => {
    const deployment: Deployment = {
      db: cluster.db,
      vendor,
      errors: cluster.errors,
      startWorker: (declarations) => cluster.startWorker(declarations),
      durationsMs: {
        slowCall: 20_000,
        restart: 5_000,
        lock: 30_000,
        outage: HOUR_MS,
        night: 24 * HOUR_MS,
      },
      submit: (tenant, items) =>
        cluster.workload.client(office, { principal: { id: 'ada', tenant } }).submit({ items }),
      async deploy(instance) {
        await cluster.stop(instance)
        await cluster.start(instance)
      },
      restartDatabase: (during) => cluster.restartDatabase(during),
    }
    const bad = await new Week(deployment, size).run()
    assert.ok(bad.every(({ hasGivenUp }) => hasGivenUp))
  })
})
