/**
 * A job that read through the pool of its application could not be simulated.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Flow } from 'holdfast-dev/sim'
import { sweepCase } from '../sweep/sweep-some.ts'
import { record } from '../sweep/meters/jobs.ts'

const folder = new URL('../sweep/meters/', import.meta.url)
const flow: Flow = (app) => app.jobs.enqueue(record, { units: 2 })

test('a job may read through its pool, and a write through it is reported as repeated', async () => {
  const wanted = /crashes/
  const { findings } = await sweepCase(folder, flow, { wanted, hasBug: true })

  assert.match(
    findings.flatMap(({ detail, evidence }) => [detail, ...evidence]).join('\n'),
    /^\+ worker.meters .*"total":12/m,
  )
  assert.deepEqual((await sweepCase(folder, flow, { wanted, hasBug: false })).findings, [])
})
