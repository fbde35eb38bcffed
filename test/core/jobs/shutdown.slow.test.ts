/** Neither a shutdown nor a timeout discards the work of a function that has finished it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import type { ClusterOptions } from '../../../packages/dev/src/sim/cluster/cluster.ts'
import { withTableLock } from '../../support/table-lock.ts'
import {
  database,
  defaults,
  log,
  mail,
  range,
  type SimulatedJobs,
  simulateJobs,
  sleep,
} from './simulated-rig.ts'

/** Declares a job that takes `input` milliseconds and cannot be aborted, like an SMTP client. */
function declare(options: { readonly timeout?: '5s'; readonly concurrency?: { max: 1 } } = {}) {
  const starts: number[] = []
  const send = job(mail, database, {
    ...defaults,
    ...options,
    async run({ input, complete }) {
      starts.push(input)
      await sleep(input)
      return complete(({ tx }) => log(tx, input))
    },
  })
  return { send, starts }
}

test('an instance claims nothing during its shutdown delay, and each mail is sent once', async () => {
  const { send, starts } = declare()
  let beginShutdown: (() => void) | undefined
  const onHostStarted: ClusterOptions['onHostStarted'] = ({ health }) => {
    beginShutdown = () => health.failReadiness()
  }
  const options = { instances: 1, onHostStarted }
  const script = async (rig: SimulatedJobs): Promise<void> => {
    for (const index of range(20)) {
      if (index === 8) beginShutdown?.()
      await rig.enqueue([4_500])
      await sleep(1_000)
    }
    await rig.cluster.stop(0)
    assert.deepEqual([starts.length, await rig.count(`status = 'completed'`)], [8, 8])
    await rig.cluster.start(0)
    await sleep(6_000)
    assert.deepEqual([starts.length, await rig.count(`status = 'completed'`)], [20, 20])
  }
  await simulateJobs(send, script, options)
})

test('jobs that return within the grace period, or just after it, complete', async () => {
  const { send } = declare()
  await simulateJobs(send, async (rig) => {
    await rig.enqueue([3_000, 5_000, 7_000])
    await sleep(1_000)
    await rig.cluster.stop(0)
    assert.deepEqual(await rig.lines(), ['3000', '5000', '7000'])
  })
})

test('a shutdown waits for a commit that is being retried', async () => {
  const { send } = declare()
  await simulateJobs(
    send,
    async (rig) => {
      await rig.enqueue([2_000])
      await sleep(1_000)
      await Promise.all([
        rig.cluster.stop(0),
        withTableLock(rig.cluster.db, 'log', () => sleep(15_000)),
      ])
      assert.deepEqual(await rig.lines(), ['2000'])
    },
    { environment: { HOLDFAST_SHUTDOWN_GRACE_MS: '25000' } },
  )
})

test('a function that stops early at the end of the grace period is logged, and runs again', async () => {
  const send = job(mail, database, {
    ...defaults,
    run: ({ signal }) => sleep(30_000, undefined, { signal }).catch(() => {}),
  })
  const messages: string[] = []
  const script = async (rig: SimulatedJobs): Promise<void> => {
    await rig.enqueue([0])
    await sleep(1_000)
    await rig.cluster.stop(0)
    assert.equal(await rig.count(`status = 'ready' and failures = 0`), 1)
    assert.match(messages.join('\n'), /job \S+ is being handed over .* may run again/)
  }
  await simulateJobs(send, script, { onLog: ({ message }) => void messages.push(message) })
})

test('a function that outlasts the shutdown keeps its place for a lease, and has not crashed', async () => {
  const { send, starts } = declare({ concurrency: { max: 1 } })
  await simulateJobs(
    send,
    async (rig) => {
      await rig.enqueue([40_000, 1])
      await sleep(1_000)
      await rig.cluster.stop(0)
      await rig.cluster.start(0)
      await sleep(10_000)
      assert.deepEqual(starts, [40_000])
      await sleep(60_000)
      assert.equal(await rig.count(`status = 'completed' and crashes = 0`), 2)
    },
    { allowed: /has ignored `signal`/ },
  )
})

for (const lockMs of [0, 45_000])
  test(`a job that returns just after its timeout runs once${lockMs ? ', even if its commit has to wait' : ''}`, async () => {
    const { send, starts } = declare({ timeout: '5s' })
    await simulateJobs(send, async (rig) => {
      await rig.enqueue([6_000])
      await withTableLock(rig.cluster.db, 'log', () => sleep(lockMs))
      await sleep(10_000)
      assert.deepEqual([starts, await rig.lines()], [[6_000], ['6000']])
    })
  })
