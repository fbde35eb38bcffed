/**
 * A run gave up its slot after each slow step, and then read and replayed its whole journal.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { appendStatement } from '../../../src/core/operate/overrides/store.ts'
import { jobOperation } from '../../../src/core/model/jobs/job.ts'
import type { QueueOptions } from '../../../src/core/model/work-queue.ts'
import { openVirtualWorker, task } from './virtual-worker.ts'

const STEPS = 8
const RESULT = 'x'.repeat(20_000)

/** Starts runs whose steps take two seconds. `seen` has the ID of the run for each execution and each step. */
async function begin(limits: Pick<QueueOptions, 'concurrency'>, ...ids: string[]) {
  const rig = await openVirtualWorker()
  const seen = { executions: '', steps: '' }
  const agent = workflow({
    ...task,
    ...limits,
    async run(w, id) {
      seen.executions += id
      for (let n = 0; n < STEPS; n += 1)
        await w.step(`turn:${n}`, async () => {
          seen.steps += id
          await rig.time.sleep(2_000)
          return RESULT
        })
    },
  })
  const host = await rig.start(agent)
  rig.traffic.charsRead = 0
  for (const id of ids) await rig.workflows.start(agent, id)
  await rig.time.notify()
  return { ...rig, agent, host, seen }
}

for (const perInstance of [1, 20])
  test(`a run that is alone on a worker with ${perInstance} slots is never replayed`, async () => {
    await using rig = await begin({ concurrency: { perInstance } }, 'a')
    await rig.time.advance(1_000, 2 * STEPS)

    assert.deepEqual(rig.seen, { executions: 'a', steps: 'a'.repeat(STEPS) })
    assert.ok(rig.traffic.charsRead < STEPS * RESULT.length, `it has read ${rig.traffic.charsRead}`)
  })

test('runs that give up a slot for which others wait do not read their journals again', async () => {
  await using rig = await begin({ concurrency: { perInstance: 1 } }, 'a', 'b')
  await rig.time.advance(1_000, 2 * STEPS)

  assert.ok(rig.seen.executions.length >= STEPS)
  assert.equal(rig.seen.steps, `${'a'.repeat(STEPS)}b`)
  assert.ok(rig.traffic.charsRead < STEPS * RESULT.length, `it has read ${rig.traffic.charsRead}`)
})

test('a shutdown releases a run after its current step', async () => {
  await using rig = await begin({}, 'a')
  void rig.host.drain()
  await rig.time.advance(2_000, 2)

  const { rows } = await rig.db.query('select status from hf.job')
  assert.deepEqual([rig.seen.steps, rows[0]?.['status']], ['a', 'ready'])
})

test('a pause stops a run between its steps', async () => {
  await using rig = await begin({}, 'a')
  const startsAtMs = rig.time.wallMs
  const scope = { target: jobOperation('studio', rig.agent.job), tenant: '', caller: '' }
  const record = {
    id: crypto.randomUUID(),
    actor: 'ann',
    reason: '',
    startsAtMs,
    endsAtMs: startsAtMs + 60_000,
  }
  await rig.db.queryAll([appendStatement({ ...scope, ...record, limits: { pause: true } })])
  await rig.time.advance(2_000, 3)
  const { steps } = rig.seen
  await rig.time.advance(2_000, 2)

  assert.equal(rig.seen.steps, steps)
})
