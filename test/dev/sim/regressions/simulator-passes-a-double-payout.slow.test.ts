/**
 * A step that paid with a new random key in each attempt passed, because dependencies were not observed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Flow } from 'holdfast-dev/sim'
import { sweepCase } from '../sweep/sweep-some.ts'
import { payout } from '../sweep/double-payout/jobs.ts'

const folder = new URL('../sweep/double-payout/', import.meta.url)
const flow: Flow = (app) => app.workflows.start(payout, { id: crypto.randomUUID() })

test('a payout with a new key in each attempt is reported', async () => {
  const wanted = /crashes after the call bank.pay/
  const { findings } = await sweepCase(folder, flow, { wanted, hasBug: true })

  assert.match(
    findings.flatMap(({ detail, evidence }) => [detail, ...evidence]).join('\n'),
    /the effects at bank differ/,
  )
})
