/**
 * A workflow's function may read web streams, which Node.js advances with `process.nextTick`.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { z } from 'zod'
import { openQuotaRig } from '../queue/quota-rig.ts'

const waitForTick = () => new Promise((resolve) => process.nextTick(resolve))

for (const hasOpenStep of [false, true])
  test(`a step may follow some ticks ${hasOpenStep ? 'beside an open step' : 'alone'}`, async () => {
    await using rig = await openQuotaRig()
    const flow = workflow({
      name: 'flow',
      input: z.string(),
      id: (id) => id,
      async run(w) {
        const beside = hasOpenStep ? w.step('bill', () => {}) : undefined
        for (let n = 0; n < 3; n += 1) await waitForTick()
        await Promise.all([beside, w.step('save', () => {})])
      },
    })
    await rig.addWorker({ workflows: [flow] })
    await rig.workflows.start(flow, 'a')
    await rig.time.notify()

    assert.equal((await rig.workflows.get(flow, 'a'))?.status, 'completed')
  })
