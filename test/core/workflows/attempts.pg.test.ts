/** A graceful deploy sent a payment with `maxAttempts: 1` twice, both times with `attempt === 1`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startWorker, workflow } from 'holdfast'
import { z } from 'zod'
import { runCli } from '../../support/command-line.ts'
import { untilAborted } from '../../conformance/attempts/rig.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { begin } from './planner-rig.ts'
import { eventually } from '../../support/eventually.ts'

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
