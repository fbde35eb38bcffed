import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sweep } from 'holdfast-dev/sim'
import { createClub, FLOWS } from '../club.ts'
import { sweepSome } from '../sweep-some.ts'

test('a request without a key must not charge twice, whichever response was lost', async () => {
  const { findings } = await sweepSome({ scenario: createClub(FLOWS.donateWithoutKey) }, /is lost/)

  assert.deepEqual(
    findings.map(({ detail }) => detail),
    ['the effects at bank.example differ, because bank.example POST /charges is repeated'],
  )
  assert.match(findings[0]?.disturbance ?? '', /so it is sent twice/)
  assert.match(findings[0]?.others.join() ?? '', /response to the call bank.example POST \/charges/)
  assert.match(findings[0]?.evidence.join() ?? '', /the client has to send one/)
})

test('the same route passes when the client sends a key', async () => {
  await sweep(createClub(FLOWS.donate), { strict: true })
})
