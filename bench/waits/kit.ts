/** A test file's process: it starts the test kit, and then runs tests of a given size. */
import assert from 'node:assert/strict'
import { job, workflow } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { serve } from '../method/child.ts'
import { cpuUs } from '../method/usage.ts'

const mail = job({ name: 'mail', run() {} })
const trial = workflow({
  name: 'trial',
  id: String,
  async run(w) {
    await w.sleep('trial', '1d')
    await w.step('charge', () => {})
  },
})

const app = await startTestSystem({ jobs: [mail], workflows: [trial] })
const usage = { cpuUs: cpuUs() }

serve({
  usage: async () => usage,
  async test(runs) {
    const startMs = performance.now()
    await app.reset()
    for (let n = 0; n < runs; n += 1) await app.workflows.start(trial, n)
    await app.advance('2d')
    assert.equal((await app.workflows.count(trial, { status: 'completed' })).count, runs)
    return { ms: performance.now() - startMs }
  },
})
