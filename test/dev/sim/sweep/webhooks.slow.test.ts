/** The sweep delivers webhooks again, late and out of order, and finds the handlers that cannot cope with that. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Flow, sweep } from 'holdfast-dev/sim'
import { createClub, FLOWS } from './club.ts'
import { sweepSome } from './sweep-some.ts'

for (const disturbance of [/1\) arrives again/, /is overtaken/])
  test(`a handler that stores whichever webhook comes last is found by ${disturbance}`, async () => {
    const scenario = createClub(FLOWS.joinAndLeave, 'trusts-order')

    const [finding] = (await sweepSome({ scenario }, disturbance)).findings

    assert.match(finding?.evidence.join('\n') ?? '', /^\+ club.members .*"plan":"pro"/m)
  })

test('a handler that ignores older events passes, although it answers a failure with 400', async () => {
  const scenario = { ...createClub(FLOWS.joinAndLeave), vendors: {} }

  const { disturbances, unjudged } = await sweep(scenario, { strict: true })

  assert.deepEqual([disturbances.webhook.run, disturbances.abandon.run, unjudged], [3, 0, {}])
})

test('a handler that ignores an overtaken webhook need not send a message about it', async () => {
  const scenario = createClub(FLOWS.joinAndLeave, 'notifies')

  const { findings, disturbances } = await sweepSome({ scenario }, /is overtaken/)

  assert.deepEqual([findings, disturbances.webhook.run], [[], 1])
})

test('a webhook that is acknowledged although its write has failed is lost', async () => {
  const scenario = createClub(FLOWS.joinAndLeave, 'acknowledges-failure')

  const { findings } = await sweepSome({ scenario }, /1\), the database disconnects/)

  assert.equal(findings[0]?.detail, 'the rows of club.members differ')
  assert.match(findings[0].evidence.join('\n'), /POST \/webhooks\/plans .* → 200/)
})

test('a handler that remembers an event for only an hour repeats it the next day', async () => {
  const { findings } = await sweepSome({ scenario: createClub(FLOWS.tip) }, /twice|arrives again/)

  assert.match(findings[0]?.disturbance ?? '', /a day later/)
  assert.match(findings[0]?.detail ?? '', /POST \/charges is repeated/)
})

const creditTwice: Flow = async (app) => {
  for (const cents of [1, 2])
    await app.fetch('/webhooks/credits', { method: 'POST', json: { id: `evt_${cents}`, cents } })
}

test('a webhook that is refused forever is lost, but the totals of a ledger may depend on the order', async () => {
  const wanted = /1\), the database disconnects|is overtaken/

  const { findings } = await sweepSome({ scenario: createClub(creditTwice) }, wanted)

  assert.equal(findings.length, 1)
  assert.match(findings[0]?.disturbance ?? '', /the database disconnects/)
})

const signOnce: Flow = (app) =>
  app.fetch('/webhooks/plans', {
    method: 'POST',
    headers: { signature: String(Date.now()) },
    json: { plan: 'pro', created: 1 },
  })

test('a late webhook whose signature has expired does not count as checked', async () => {
  const { unchecked } = await sweepSome({ scenario: createClub(signOnce) }, /arrives again/)

  assert.match(unchecked.join(), /make `headers` a function/)
})
