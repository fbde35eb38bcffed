/**
 * A workflow's `rate` counted slots, so a limit of 3 admitted up to 12 calls, depending on how long each took.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { quota, workflow } from 'holdfast'
import { range } from '../../conformance/work-queue/rig.ts'
import { openQuotaRig } from '../workflows/quota-rig.ts'

const rate = quota({ name: 'provider', maxPerKey: 3, per: '1h' })

for (const shape of ['one after another', 'in parallel'])
  test(`3 of 12 calls start ${shape}, however long a call takes`, async () => {
    await using rig = await openQuotaRig()
    const loop = workflow({
      name: 'loop',
      id: (durationMs: number) => String(durationMs),
      key: String,
      async run(w, durationMs) {
        const work = async (): Promise<void> => {
          rig.call(String(durationMs))
          await rig.time.sleep(durationMs)
        }
        const call = (turn: number) => w.step(`call:${turn}`, work, { rate })
        if (shape === 'in parallel') await Promise.all(range(12).map(call))
        else for (const turn of range(12)) await call(turn)
      },
    })
    await rig.addWorker({ workflows: [loop] })
    for (const durationMs of [1_200, 400, 10]) await rig.workflows.start(loop, durationMs)
    await rig.time.notify()
    await rig.time.advance(400, 15)

    const expected = ['10', '1200', '400'].flatMap((each) => [each, each, each])
    assert.deepEqual(rig.labels().toSorted(), expected)
  })

test('a workflow has no rate of its own', () => {
  const options = { name: 'loop', id: String, rate: { max: 1, per: '1s' } }
  assert.throws(() => workflow(options), /Declare a `quota`/)
})
