/** A claim committed, but its response was lost. Its lease expired, which parked a job that had never started. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from 'holdfast'
import { SECOND, WorkRig } from '../../conformance/work-queue/rig.ts'
import type { VirtualProcess } from '../../conformance/work-queue/virtual-time.ts'
import { postgres } from '../../support/databases.ts'
import { jobDriver } from '../jobs/driver.ts'

const CLAIM = /hf\.job_claim\(/
const reset = () => Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' })

/** Loses the response to the next statement that matches. */
function loseResponse(process: VirtualProcess, pattern: RegExp, then?: () => void): void {
  process.intercept = async (text, send) => {
    if (!pattern.test(text)) return send()
    process.intercept = undefined
    await send()
    then?.()
    throw reset()
  }
}

test('a lost claim costs a job with one attempt nothing', async (t) => {
  await using rig = await WorkRig.open(postgres, jobDriver(), { retry: { maxAttempts: 1 } })
  const { process } = rig.workers[0] ?? assert.fail()
  const assertUnstarted = async (label: string): Promise<void> => {
    await rig.time.advance(25, 2)
    await rig.assertItem(label, 'running')
    rig.assertStarted('')
  }

  await t.test('it starts once, and the job that is running does not start again', async () => {
    await rig.enqueue('a')
    rig.assertStarted('a')
    loseResponse(process, CLAIM)
    await rig.enqueue('b')
    await assertUnstarted('b')

    await rig.time.advance(SECOND, 2)
    rig.assertStarted('b')
    await rig.time.advance(3 * SECOND, 7)
    rig.assertStarted('')
    for (const label of ['a', 'b']) {
      await rig.end(label)
      await rig.assertItem(label, 'completed', { failures: 0, crashes: 0 })
    }
  })

  await t.test('an outage that outlasts the lease follows', async () => {
    const outage = new HoldfastError('HF_DB_UNREACHABLE', { detail: 'the pooler has crashed' })
    loseResponse(process, CLAIM, () => (process.outage = outage))
    await rig.enqueue('c')
    await assertUnstarted('c')
    await rig.time.advance(5 * SECOND, 8)

    process.outage = undefined
    await rig.time.advance(2 * SECOND, 5)
    rig.assertStarted('c')
    await rig.end('c')
  })

  await t.test('the worker shuts down at once', async () => {
    loseResponse(process, CLAIM)
    await rig.enqueue('d')
    await assertUnstarted('d')

    await rig.drain()
    await rig.time.advance(SECOND, 2)
    await rig.addWorker()
    rig.assertStarted('d')
  })

  const { rows } = await rig.db.query('select id from hf.job where attempt_history is not null')
  assert.deepEqual(rows, [])
})

test('a claim under a shared limit loses its response', async () => {
  const work = { retry: { maxAttempts: 1 }, concurrency: { max: 1 } }
  await using rig = await WorkRig.open(postgres, jobDriver(), work)
  const { process } = rig.workers[0] ?? assert.fail()
  loseResponse(process, CLAIM)
  await rig.enqueue('a')
  await rig.assertItem('a', 'running')
  rig.assertStarted('')

  await rig.time.advance(SECOND, 2)

  rig.assertStarted('a')
})
