import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sweep } from 'holdfast-dev/sim'
import { createClub, FLOWS } from '../club.ts'
import { sweepSome } from '../sweep-some.ts'

const scenario = createClub(FLOWS.donate, 'registers-instance', 'ignores-key')
const WANTED = /restarts|response to the call bank.example POST \/charges is lost$/

test('the suggested line hides the harmless table, and the double charge is still found', async () => {
  const before = await sweepSome({ scenario }, WANTED)
  const allow = { data: ['club.instances'] }
  const after = await sweepSome({ scenario: { ...scenario, allow } }, WANTED)

  assert.equal(before.findings.length, 2)
  assert.match(
    before.findings[1]?.evidence.at(-1) ?? '',
    /allow: \{ data: \['club.instances'\] \}$/,
  )
  assert.deepEqual(after.findings, before.findings.slice(0, 1))
  assert.deepEqual(after.disturbances, before.disturbances)
})

test('`allow.effects` is refused', async () => {
  const allow = Object({ effects: ['POST /donations'] })

  await assert.rejects(sweep({ ...scenario, allow }), /has no option 'effects'/)
})
