/** The rules that applications without Holdfast have needed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Flow, sweep } from 'holdfast-dev/sim'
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

test('a pending row and an unused session are no finding if the client gives up', async () => {
  const scenario = createClub(FLOWS.draft)

  const { findings, unjudged } = await sweepSome({ scenario }, /crashes .* gives up/)

  assert.deepEqual(
    [findings, unjudged],
    [[], { 'a failed request has left only a record of its attempt': 2 }],
  )
})

test('a heartbeat does not count as the cleanup of half a request', async () => {
  const scenario = createClub(FLOWS.checkOut, 'registers-instance', 'beats')

  const { findings } = await sweepSome({ scenario }, /disconnects .* lockers .* gives up/)

  assert.match(findings[0]?.detail ?? 'no finding', /club.payments differ from both/)
})

const holdAndWait: Flow = async (app) => {
  await app.fetch('/lockers/1', { method: 'PUT' })
  await app.advance('8m')
}

test('a row that a timer cleans up is no finding if the client gives up', async () => {
  const scenario = createClub(holdAndWait, 'takes-deposit')

  const { findings, unjudged } = await sweepSome({ scenario }, /crashes .* lockers .* gives up/)

  assert.deepEqual(
    [findings, unjudged],
    [[], { 'a failed request has left only a record of its attempt': 1 }],
  )
})

const reserveAndWait: Flow = async (app) => {
  await FLOWS.reserve(app)
  await app.advance('2m')
}

test('a request that a timer has completed is compared with the whole request', async () => {
  const scenario = createClub(reserveAndWait, 'reconciles')

  const { findings } = await sweepSome({ scenario }, /crashes after the call .* gives up/)

  assert.match(findings[0]?.evidence.at(-1) ?? '', /allow: \{ data: \['club.payments.key'\] \}/)
})

test('a request that fails for good is allowed only as a leftover', async () => {
  const scenario = createClub(FLOWS.reserve)

  const { findings } = await sweepSome({ scenario }, /crashes after the call .*charges$/)

  assert.match(findings[0]?.detail ?? 'no finding', /from both everything and nothing/)
  assert.match(findings[0]?.evidence.at(-1) ?? '', /allow: \{ leftovers: \[/)
})

test('a request that a timer has ended in another state is compared with no request', async () => {
  const scenario = createClub(reserveAndWait, 'reconciles', 'expires-instead')

  const { findings } = await sweepSome({ scenario }, /crashes after the call .* gives up/)

  assert.match(findings[0]?.evidence.at(-1) ?? '', /allow: \{ leftovers: \[/)
})

const reserveAndCancel: Flow = async (app) => {
  await FLOWS.reserve(app)
  await app.fetch('/cancellation?locker=4', { method: 'POST' })
}

test('a client learns the ID of a new row from the response, and not from a call to a vendor', async () => {
  const wanted = /cancellation .* arrives while POST \/reservations/

  const { disturbances } = await sweepSome({ scenario: createClub(reserveAndCancel) }, wanted)

  assert.equal(disturbances.race.possible, 0)
})

test('a record of the call that has failed is no finding', async () => {
  const { findings, unjudged } = await sweepSome({ scenario: createClub(FLOWS.renew) }, /503$/)

  assert.deepEqual(
    [findings, unjudged],
    [[], { 'the application has kept a record of the call that failed': 1 }],
  )
})

test('a repeated call does not hide a repeated row', async () => {
  const { findings } = await sweepSome({ scenario: createClub(FLOWS.give) }, /twice/)

  assert.match(findings[0]?.detail ?? 'no finding', /is repeated, and the rows of club.entries/)
})

test('a call that is repeated on two lines has a finding for each', async () => {
  const { findings } = await sweepSome({ scenario: createClub(FLOWS.join) }, /charges.* is lost$/)

  const lines = new Set(findings.map(({ line }) => line))
  assert.deepEqual([findings.length, lines.size], [2, 2])
})

test("a statement's stack has no line of the statements before it", async () => {
  const { findings } = await sweepSome({ scenario: createClub(FLOWS.give) }, /twice/)

  const evidence = findings[0]?.evidence.join('\n') ?? ''
  assert.deepEqual(evidence.match(/(?<= in )(?:addEntry|withClient)$/gm), [
    'addEntry',
    'withClient',
  ])
})

const waitAtTheEnd: Flow = async (app) => {
  await app.fetch('/lockers/1', { method: 'PUT' })
  await FLOWS.cancel(app)
  await app.advance('8m')
}

test('a timer is disturbed after a request even if the flow waits for it only later', async () => {
  const wanted = /After PUT .* crashes after the commit of `update lockers set status/

  const { disturbances } = await sweepSome({ scenario: createClub(waitAtTheEnd) }, wanted)

  assert.ok(disturbances.fault.run > 0)
})

test('a request that has checked a row before its timer fired must notice that', async () => {
  const wanted = /The timer .* fires while POST/

  const broken = await sweepSome({ scenario: createClub(FLOWS.rent, 'ignores-expiry') }, wanted)
  const correct = await sweepSome({ scenario: createClub(FLOWS.rent) }, wanted)

  assert.match(broken.findings[0]?.detail ?? 'no finding', /club.lockers differ/)
  assert.deepEqual([correct.findings, correct.unjudged], [[], {}])
  assert.ok(correct.disturbances.timeout.run > 0)
})

test("an update of a vendor's object may be sent twice", async () => {
  const { findings, disturbances } = await sweepSome(
    { scenario: createClub(FLOWS.cancel) },
    /twice/,
  )

  assert.deepEqual([findings, disturbances.repeat.run], [[], 1])
})

test('a webhook does not arrive before the customer has got the payment page', async () => {
  const scenario = createClub(FLOWS.checkOut)

  const { disturbances } = await sweepSome({ scenario }, /paid .* arrives while POST \/checkouts/)

  assert.equal(disturbances.race.possible, 0)
})

test('a connection that is released inside a transaction is reported', async () => {
  const scenario = createClub(FLOWS.checkOut, 'stays-in-transaction')

  const { findings } = await sweepSome({ scenario }, /paid .* twice/)

  assert.match(findings[0]?.detail ?? 'no finding', /released with an open transaction/)
})

test('a program that listens and then exits is reported with its reason', async () => {
  const { findings } = await sweepSome({ scenario: createClub(FLOWS.cancel, 'exits') }, /./)

  assert.match(JSON.stringify(findings), /club keeps ending: process.exit\(7\) at club\/server/)
})

function createLedger() {
  const state = { charges: 0 }
  return { state, fetch: () => Response.json((state.charges += 1)) }
}

const countCharges: Flow = async (app) => {
  await FLOWS.pay(app)
  assert.deepEqual(app.state('bank.example'), { charges: 1 })
  assert.throws(() => app.state('mail.example'), /has no vendor 'mail.example'/)
}

test('a flow reads the state of its vendor', async () => {
  const scenario = { ...createClub(countCharges), vendors: { 'bank.example': createLedger } }

  assert.deepEqual((await sweepSome({ scenario }, /restarts/)).findings, [])
})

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

test('a donation passes when the client sends a key', async () => {
  await sweep(createClub(FLOWS.donate), { strict: true })
})
