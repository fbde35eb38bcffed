/**
 * What a rate counts: each call of a step, however long it takes, and each tenant separately unless there is a key.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, quota, workflow } from 'holdfast'
import { range } from '../../conformance/work-queue/rig.ts'
import { openQuotaRig } from './quota-rig.ts'
import { quick, startRepairs } from '../operate/repairs/rig.ts'

const threePerHour = quota({ name: 'provider', maxPerKey: 3, per: '1h' })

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
        const call = (turn: number) => w.step(`call:${turn}`, work, { rate: threePerHour })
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

test('without a key, each tenant has its own rate and its own circuit breaker', async () => {
  const started: string[] = []
  const rate = { maxPerKey: 2, per: '1h' } as const
  const shared = quota({ name: 'provider', ...rate })
  const mail = job({ name: 'mail', rate, run: ({ tenant }) => void started.push(`mail ${tenant}`) })
  const trial = workflow({
    name: 'trial',
    ...quick,
    run: (w) => w.step('call', () => void started.push(`trial ${w.tenant}`), { rate: shared }),
  })
  const hook = job({
    name: 'hook',
    concurrency: { maxPerKey: 1 },
    breaker: { failures: 2, cooldown: '1h' },
    retry: ['1h'],
    run({ tenant }) {
      started.push(`hook ${tenant}`)
      throw new Error('The endpoint is down.')
    },
  })
  await using rig = await startRepairs([trial], [mail, hook])

  for (const tenant of ['a', 'b'])
    for (const id of ['1', '2', '3']) {
      for (const each of [mail, hook]) await rig.worker.jobs.enqueue(each, undefined, { tenant })
      await rig.worker.workflows.start(trial, id, { tenant })
      await rig.worker.settle()
    }

  const scopes = ['hook a', 'hook b', 'mail a', 'mail b', 'trial a', 'trial b']
  assert.deepEqual(
    started.toSorted(),
    scopes.flatMap((each) => [each, each]),
  )
})
