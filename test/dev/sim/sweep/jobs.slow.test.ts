/**
 * A job that called a replaced dependency without its idempotency key passed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Flow } from 'holdfast-dev/sim'
import { sweepCase } from '../sweep/sweep-some.ts'
import { ship } from './parcels/jobs.ts'

const folder = new URL('parcels/', import.meta.url)
const flow: Flow = (app) => app.jobs.enqueue(ship, { address: 'Main Street' })

test('a call of a dependency that a crash repeats is reported', async () => {
  const wanted = /the call courier.ship/
  const { findings } = await sweepCase(folder, flow, { wanted, hasBug: true })

  assert.match(
    findings.flatMap(({ detail, evidence }) => [detail, ...evidence]).join('\n'),
    /the effects at courier differ/,
  )
  assert.deepEqual((await sweepCase(folder, flow, { wanted, hasBug: false })).findings, [])
})
