/**
 * A transaction of the application that stays open delays only the jobs that it has changed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { JOB_TABLE } from '../../../src/core/jobs/worker.ts'
import { poll } from '../../../src/core/queue/poll.ts'
import type { Executor } from '../../../src/core/db/connection.ts'
import { jobDriver } from '../../core/jobs/driver.ts'
import { openQuotaRig } from '../../core/queue/quota-rig.ts'
import { postgres } from '../../support/databases.ts'
import { holdfast } from '../../support/holdfast.ts'
import { AsyncResource } from 'node:async_hooks'
import { MINUTE, SECOND, WorkRig } from './rig.ts'

type Rig = Awaited<ReturnType<typeof openQuotaRig>>

function whileOpen(
  rig: Rig,
  work: (tx: Executor) => Promise<unknown>,
  meanwhile: () => Promise<void>,
) {
  const outside = AsyncResource.bind(meanwhile)
  return rig.db.transaction({ timeoutMs: MINUTE }, (tx) => work(tx).then(outside))
}

/** A job that fails for good the first time that it gets the input `bad`. */
const declareFailing = (rig: Rig, options: object) =>
  job<string>({
    name: 'send',
    ...options,
    run({ input, fail }) {
      const isFirst = !rig.labels().includes(input)
      rig.call(input)
      return input === 'bad' && isFirst ? fail('no') : undefined
    },
  })

test('a retry of a job with a breaker holds up no other job', async () => {
  await using rig = await openQuotaRig()
  const send = declareFailing(rig, { breaker: { failures: 5, cooldown: '1m' } })
  await rig.addWorker({ jobs: [send] })
  const { id } = await rig.jobs.enqueue(send, 'bad')
  await rig.time.notify()

  await whileOpen(
    rig,
    (tx) => holdfast.in(tx).jobs.retry(send, id),
    async () => {
      await rig.jobs.enqueue(send, 'good')
      await rig.time.notify()
      assert.deepEqual(rig.labels(), ['bad', 'good'])
    },
  )

  await rig.time.advanceUntil(() => rig.calls.length === 3)
})

test('a retry holds up only the later job with its unique key', async () => {
  await using rig = await openQuotaRig()
  const send = declareFailing(rig, {})
  await rig.addWorker({ jobs: [send] })
  const { id } = await rig.jobs.enqueue(send, 'bad', { uniqueKey: 'k' })
  await rig.time.notify()

  await whileOpen(
    rig,
    (tx) => holdfast.in(tx).jobs.retry(send, id),
    async () => {
      await rig.jobs.enqueue(send, 'later', { uniqueKey: 'k' })
      await rig.jobs.enqueue(send, 'good')
      await rig.time.notify()
      assert.deepEqual(rig.labels(), ['bad', 'good'])
    },
  )

  await rig.time.advanceUntil(() => rig.calls.length === 4)
  assert.deepEqual(rig.labels(), ['bad', 'good', 'bad', 'later'])
})

test('a running job that stays locked counts against its limit, and pins no scan', async () => {
  await using rig = await WorkRig.open(postgres, jobDriver(), { concurrency: { max: 1 } })
  await rig.enqueue('a b')
  const queues = [{ name: 'main', version: 1 }]
  const sweep = { queues, fromMs: -Infinity, worker: 'other', running: [], mayTakeOver: false }

  await rig.whileOpen(
    (tx) => tx.query(`select from hf.job where status = 'running' for update`),
    async () => {
      await rig.addWorker()
      await rig.time.advance(SECOND, 30)
      rig.assertStarted('a')
      const { timersFromMs, overdue } = await poll(rig.db, JOB_TABLE, sweep)
      assert.ok(timersFromMs > rig.time.wallMs - 3 * SECOND)
      assert.equal(overdue && overdue.untilMs - overdue.fromMs, 1)
    },
  )
})

test('waiting-claims-leave-slots: a claim that waits for the lock of a limit stops no other job', async () => {
  await using rig = await openQuotaRig()
  const limited = job({ name: 'limited', concurrency: { max: 9 }, run: () => rig.call('limited') })
  const other = job({ name: 'other', run: () => rig.call('other') })
  const worker = await rig.addWorker({ jobs: [limited, other] }, { jobConcurrency: 2 })
  worker.intercept = async (text, send) => {
    if (text.includes('job_claim')) {
      worker.intercept = undefined
      await rig.time.sleep(4 * SECOND)
    }
    return send()
  }
  await rig.jobs.enqueue(limited, 0)
  await rig.time.advance(SECOND)
  await rig.jobs.enqueue(other, 0)
  await rig.time.advance(SECOND, 2)

  assert.deepEqual(rig.labels(), ['other'])
})
