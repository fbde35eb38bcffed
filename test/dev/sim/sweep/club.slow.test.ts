/** A client that gives up, and a timer that fires during a request. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClub, FLOWS } from './club.ts'
import { sweepSome } from './sweep-some.ts'

test('a charge without its payment is found only if the client gives up, and can be allowed', async () => {
  const scenario = createClub(FLOWS.pay)
  const allow = { leftovers: ['bank.example POST /charges'] }

  const { findings } = await sweepSome({ scenario }, /During/)
  const allowed = await sweepSome({ scenario: { ...scenario, allow } }, /During/)

  assert.equal(findings.length, 1)
  for (const each of [findings[0]?.disturbance, ...(findings[0]?.others ?? [])])
    assert.match(each ?? '', /the client gives up$/)
  assert.match(findings[0]?.evidence.at(-1) ?? '', /leftovers: \['bank.example POST \/charges'\]/)
  assert.deepEqual(allowed.findings, [])
})

test('a request that has checked a row before its timer fired must notice that', async () => {
  const wanted = /The timer .* fires while POST/

  const broken = await sweepSome({ scenario: createClub(FLOWS.rent, 'ignores-expiry') }, wanted)
  const correct = await sweepSome({ scenario: createClub(FLOWS.rent) }, wanted)

  assert.match(broken.findings[0]?.detail ?? 'no finding', /club.lockers differ/)
  assert.deepEqual([correct.findings, correct.unjudged], [[], {}])
  assert.ok(correct.disturbances.timeout.run > 0)
})
