/**
 * What counts as an attempt of a step, and what follows when the only attempt is interrupted, throws or times out.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startWorker, workflow } from 'holdfast'
import { z } from 'zod'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import { runCli } from '../../support/command-line.ts'
import { untilAborted } from '../../conformance/attempts/rig.ts'
import { freshPostgresUrl, postgres } from '../../support/databases.ts'
import { begin, PlannedRun } from './planner-rig.ts'
import { eventually } from '../../support/eventually.ts'
import { database, defaults, rooms, trips, WorkflowRig } from './rig.ts'

const retry = { maxAttempts: 1 }

test('a pivot with one attempt waits for an operator after a deploy, even if it is canceled', async (t) => {
  const attempts: number[] = []
  const payout = workflow({
    name: 'payout',
    input: z.string(),
    id: (id) => id,
    async run(w) {
      await w.step(
        'wire',
        (context) => {
          attempts.push(context.attempt)
          return untilAborted(context)
        },
        { pivot: true, retry },
      )
    },
  })
  const environment = { DATABASE_URL: await freshPostgresUrl(), HOLDFAST_SHUTDOWN_GRACE_MS: '0' }
  const old = await startWorker({ workflows: [payout], environment, onLog() {} })
  await old.workflows.start(payout, 'p1')
  await eventually(async () => attempts.length > 0)
  await old.drain()

  const next = await startWorker({ workflows: [payout], environment, onLog() {} })
  t.after(() => next.drain())
  await next.workflows.cancel(payout, 'p1')

  const reason = await eventually(async () => {
    const run = await next.workflows.get(payout, 'p1')
    return run?.status === 'parked' && (run.error ?? '')
  })
  assert.match(reason, /Step 'wire' needs an operator: HF_OUTCOME_UNKNOWN/)
  const retryAll = ['workflows', 'retry', 'payout', '--all', '--yes', '--reason=outage']
  const { out } = await runCli([...retryAll, 'test/core/jobs/letters'], environment)
  assert.match(out, /Skipped 1 run/)
  assert.deepEqual(attempts, [1])
})

for (const cause of ['a crash', 'an error'])
  test(`the compensation of a step with one attempt is not repeated after ${cause}`, async () => {
    const run = await begin(async (w) => {
      await w.step('wire', () => 1, { retry, compensate() {} })
      w.abort('fraud')
    })
    assert.deepEqual(await run.end('number'), ['undo wire'])

    assert.deepEqual(await (cause === 'a crash' ? run.claim() : run.end('unknown')), [])

    assert.match(run.parkedReason, /The compensation of step 'wire' needs an operator/)
  })

test('a pivot with one attempt that throws has an unknown outcome too', async () => {
  const run = await begin((w) => w.step('wire', () => 1, { retry, pivot: true }))
  await run.end('unknown')
  assert.partialDeepStrictEqual(run.next, { kind: 'park', code: 'HF_OUTCOME_UNKNOWN' })
})

const confirming = workflow(trips, database, {
  ...defaults,
  retry: { maxAttempts: 1, maxDelay: '10ms' },
  run: (w) => w.call('p', rooms.confirm, { item: 'a' }, { pivot: true }),
})

test('a rejected call is not an attempt', async () => {
  await using rig = await WorkflowRig.open(postgres, confirming)
  const full = new HoldfastError('HF_BULKHEAD_FULL', { detail: 'full' })
  let calls = 0
  rig.intercept = (_, send) => ((calls += 1) < 4 ? Promise.reject(full) : send())
  await rig.start(confirming, { id: 't1' })

  assert.equal((await rig.until(confirming, 't1')).status, 'completed')
})

test('a call that a crash interrupted is not an attempt', async () => {
  const run = new PlannedRun(confirming)
  for (let claims = 0; claims < 3; claims += 1) assert.deepEqual(await run.claim(), ['p'])

  assert.equal(run.journal.get('p')?.step.setback, undefined)
})

test('the error of a transaction that times out names its `timeout`', async () => {
  const declared = workflow(trips, database, {
    ...defaults,
    retry: { maxAttempts: 1 },
    run: (w) => w.transaction('slow', () => new Promise<void>(() => {}), { timeout: '50ms' }),
  })
  await using rig = await WorkflowRig.open(postgres, declared)
  await rig.start(declared, { id: 't1' })

  assert.match((await rig.until(declared, 't1')).failure?.message ?? '', /`timeout` of 50 ms/)
})
