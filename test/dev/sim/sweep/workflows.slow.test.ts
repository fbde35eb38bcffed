/**
 * A missing compensation passed if the workflow had slept before the step.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Flow } from 'holdfast-dev/sim'
import { sweepCase } from '../sweep/sweep-some.ts'
import { loan } from './loans/jobs.ts'

const folder = new URL('loans/', import.meta.url)
const flow: Flow = (app) => app.workflows.start(loan, { id: crypto.randomUUID() })

test('a quantity that an aborted run does not restore is reported', async () => {
  const wanted = /cancellation/
  const { findings } = await sweepCase(folder, flow, { wanted, hasBug: true })

  assert.match(
    findings.flatMap(({ detail, evidence }) => [detail, ...evidence]).join('\n'),
    /shelves.copies is still off by -1/,
  )
  assert.deepEqual((await sweepCase(folder, flow, { wanted, hasBug: false })).findings, [])
})
