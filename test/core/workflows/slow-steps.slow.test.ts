/**
 * A run with slow steps causes few statements and does not read its journal again. Events, cancellations, pauses and
 * shutdowns still reach it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { z } from 'zod'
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

test('runs that give up a slot for which others wait neither read their journals again nor replay', async () => {
  await using rig = await begin({ concurrency: { perInstance: 1 } }, 'a', 'b')
  await rig.time.advance(1_000, 2 * STEPS)

  assert.equal(rig.seen.executions, 'ab')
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

test('30 slow steps cause about as many statements as 3, and a cancellation reaches one in a second', async () => {
  await using rig = await openVirtualWorker()
  const signals: AbortSignal[] = []
  const ask = workflow({
    ...task,
    concurrency: { perInstance: 30 },
    run: (w) => w.step('model', ({ signal }) => (signals.push(signal), rig.time.sleep(300_000))),
  })
  await rig.start(ask, { worker: { leaseMs: 600_000 } })
  const countStatements = async (runs: number): Promise<number> => {
    for (let n = signals.length; n < runs; n += 1) await rig.workflows.start(ask, `${n}`)
    await rig.time.notify()
    await rig.time.advance(1_000)
    assert.equal(signals.length, runs)
    rig.traffic.statements = 0
    await rig.time.advance(1_000, 5)
    return rig.traffic.statements
  }

  const [few, many] = [await countStatements(3), await countStatements(30)]
  assert.ok(many <= 1.5 * few, `${few} and ${many} statements`)

  // A lease is renewed in only one of two successive seconds.
  for (const count of [1, 2]) {
    await rig.workflows.cancel(ask, `${count}`)
    await rig.time.advance(1_000)
    assert.equal(signals.filter(({ aborted }) => aborted).length, count)
  }
})

test('an event reaches a run in a series of short steps', async () => {
  await using rig = await openVirtualWorker()
  const loop = workflow({
    ...task,
    events: { stop: z.object({}) },
    async run(w) {
      const state = { isStopped: false }
      const work = async (): Promise<void> => {
        for (let n = 0; !state.isStopped; n += 1)
          await w.step(`work:${n}`, () => rig.time.sleep(250))
      }
      await Promise.all([
        w.wait('stop', 'stop', { timeout: '1h' }).then(() => (state.isStopped = true)),
        work(),
      ])
    },
  })
  await rig.start(loop)
  await rig.workflows.start(loop, 'a')
  await rig.time.notify()

  await rig.workflows.send(loop, 'a', 'stop', {})
  await rig.time.advance(250, 5)
  assert.equal((await rig.workflows.get(loop, 'a'))?.status, 'completed')
})

test('a hold that was accepted since the last heartbeat still precedes a pivot', async () => {
  await using rig = await openVirtualWorker()
  const payout = workflow({
    ...task,
    events: { hold: z.object({}) },
    async run(w) {
      const pay = w
        .step('check', () => rig.time.sleep(100))
        .then(() => w.step('pay', () => 'paid', { pivot: true }))
      return Promise.race([pay, w.wait('hold', 'hold', { timeout: '1h' }).then(() => 'held')])
    },
  })
  await rig.start(payout)
  await rig.workflows.start(payout, 'a')
  await rig.time.notify()

  await rig.workflows.send(payout, 'a', 'hold', {})
  await rig.time.advance(100)
  assert.equal((await rig.workflows.get(payout, 'a'))?.result, 'held')
})
