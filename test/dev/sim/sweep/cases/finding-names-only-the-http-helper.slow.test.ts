import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClub, FLOWS } from '../club.ts'
import { sweepSome } from '../sweep-some.ts'

test("a finding has all of the user's frames, and none of a call that was sent with it", async () => {
  const scenario = createClub(FLOWS.donate, 'ignores-key')

  const [finding] = (await sweepSome({ scenario }, /sent twice/)).findings

  assert.deepEqual(finding?.evidence.slice(0, 4), [
    'The call bank.example POST /charges:',
    '  at club/bank.ts:5 in send',
    '  at club/bank.ts:10 in charge',
    '  at club/server.ts:14 in donate',
  ])
  assert.match(finding.line ?? '', /called from club\/server\.ts:14/)
  assert.doesNotMatch(finding.evidence.join(), /readRates/)
})
