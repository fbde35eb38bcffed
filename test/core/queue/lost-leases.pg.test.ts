/**
 * A worker loses a lease or a claim, because it is blocked or cannot reach the database, or a function outlasts its
 * timeout. No job with one attempt starts twice, and the reports name the cause.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError, job, startWorker } from 'holdfast'
import { Client } from 'pg'
import { SECOND, WorkRig } from '../../conformance/work-queue/rig.ts'
import type { VirtualProcess } from '../../conformance/work-queue/virtual-time.ts'
import { freshPostgresUrl, postgres } from '../../support/databases.ts'
import { jobDriver } from '../jobs/driver.ts'
import { type AttemptRig, hang, openRigs, untilAborted } from '../../conformance/attempts/rig.ts'

const startRig = await openRigs()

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

test('a job under a shared limit starts soon after the response to its claim is lost', async () => {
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

/** Blocks the worker for 22 seconds after it has renewed its lease, while a second one is running. */
async function block(kind: 'job' | 'step', leaseMs: number): Promise<AttemptRig> {
  const parsed = Promise.withResolvers<void>()
  const rig = await startRig(kind, {
    run: () => parsed.promise,
    retry: { maxAttempts: 1 },
    leaseMs,
  })
  const { process } = rig.worker
  await rig.addWorker()
  await rig.time.advance(5_000, 4)
  process.isFrozen = true
  await rig.time.advance(2_000, 11)
  process.isFrozen = false
  parsed.resolve()
  await rig.wait(2)
  return rig
}

for (const kind of ['job', 'step'] as const) {
  test(`a ${kind} that blocks the event loop completes within a longer lease`, async () => {
    await using rig = await block(kind, 30_000)
    await rig.assertState({ status: 'completed', starts: 1, history: [] })
  })

  test(`a ${kind} that outlasts its lease starts once, and the reports name the option`, async () => {
    await using rig = await block(kind, 15_000)
    await rig.assertState({ status: 'parked', starts: 1 })
    for (const change of ['crashed', 'lease-lost']) {
      const report = rig.telemetry.find((each) => 'change' in each && each.change === change)
      assert.match(JSON.stringify(report), /raise the option `lease`/)
    }
  })
}

test('startWorker claims with its lease, and rejects one that it could not renew', async (t) => {
  const environment = { DATABASE_URL: await freshPostgresUrl() }
  const client = new Client(environment.DATABASE_URL)
  await client.connect()
  t.after(() => client.end())
  const seen = Promise.withResolvers<unknown>()
  const parse = job({
    name: 'parse',
    run: async () =>
      seen.resolve(
        (await client.query(`select wake_at > now() + '9 minutes' as is_long from hf.job`)).rows,
      ),
  })
  await assert.rejects(startWorker({ jobs: [parse], environment, lease: '1s' }), /`lease` is '1s'/)

  const worker = await startWorker({ jobs: [parse], environment, lease: '10m' })
  t.after(() => worker.drain())
  await worker.jobs.enqueue(parse, 1)

  assert.deepEqual(await seen.promise, [{ is_long: true }])
})

for (const kind of ['job', 'step'] as const) {
  test(`the reports blame the database if an outage ends the lease of a ${kind}`, async () => {
    const sent = Promise.withResolvers<void>()
    await using rig = await startRig(kind, { run: () => sent.promise, retry: { maxAttempts: 1 } })
    const owner = rig.worker.process
    await rig.addWorker()
    const other = rig.worker.process

    owner.outage = other.outage = new HoldfastError('HF_DB_UNREACHABLE', { detail: 'it is down' })
    await rig.time.advance(2_000, 8)
    other.outage = undefined
    await rig.time.advance(2_000, 6)
    owner.outage = undefined
    sent.resolve()
    await rig.time.advance(2_000, 3)

    for (const change of ['crashed', 'lease-lost']) {
      const report = rig.telemetry.find((each) => 'change' in each && each.change === change)
      assert.match(JSON.stringify(report), /the database was unavailable/)
      assert.doesNotMatch(JSON.stringify(report), /event loop|`lease`/)
    }
  })

  test(`a ${kind} that ignores its timeout is logged a second later`, async () => {
    await using rig = await startRig(kind, { run: hang })
    await rig.wait(10)
    assert.equal(rig.warnings.length, 0)

    await rig.wait(1)

    const [{ message, fields, traceId } = assert.fail(), ...others] = rig.warnings
    assert.match(message, /'main' is still running after its `timeout` of 10000 ms/)
    assert.ok(traceId !== undefined && typeof fields?.['id'] === 'string')
    assert.deepEqual(others, [])
  })

  test(`a ${kind} that obeys its timeout is reported only as a failure`, async () => {
    await using rig = await startRig(kind, { run: untilAborted })
    await rig.wait(12)
    assert.deepEqual([rig.warnings, rig.errors.length], [[], 1])
  })
}
