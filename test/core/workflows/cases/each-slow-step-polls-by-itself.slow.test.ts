/**
 * Each run with a step in flight looked for its events and its cancellation with a statement of its own, every second.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { z } from 'zod'
import { openVirtualWorker, task } from '../virtual-worker.ts'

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
