/** An Express application that calls `startWorker` itself runs in the simulator, with faults and a long delay. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { scenario } from './documents/app.sim.ts'

const documents = system('documents', { services: [] })
const seeds = [4, 5, 10]

test('an application with a worker passes, and its delay of a day is skipped', async () => {
  const result = await simulate(documents, { ...scenario, seeds })

  assert.deepEqual(result.violations, [])
  assert.ok(result.jobs.some((each) => each.job === 'worker#index' && each.attempts > 0))
})

test('the same application loses a job if it enqueues after its commit', async () => {
  const worker = scenario.programs?.['worker']
  assert.ok(worker !== undefined)
  const programs = { worker: { ...worker, env: { HAS_BUG: 'true' } } }

  const { violations } = await simulate(documents, { ...scenario, programs, seeds })

  assert.equal(violations[0]?.check, 'every document is indexed')
})
