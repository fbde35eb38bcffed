/**
 * Tests that one tenant's failing calls do not open the circuit for others, and that an outage still does.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { WireHandler } from '../../core/base/world/network.ts'
import { edge } from '../model/edge.ts'
import { payments } from '../../../test/support/payments.ts'
import {
  json,
  neverRespond,
  notSent,
  problem,
  startScripted,
} from '../../../test/support/scripted-server.ts'

const toPayments = edge(payments, {
  only: 'all',
  deadline: '100ms',
  ops: { balance: { retry: { maxAttempts: 1 } } },
})

const FAILURES = {
  'a 500': problem(500, { code: 'HF_HANDLER_FAILED', effect: 'none' }),
  'a timeout': neverRespond,
}

/** Returns a function that calls for a tenant, and returns the outcome. Only 'acme' is served. */
async function startCalling(fail: WireHandler): Promise<(tenant: string) => Promise<string>> {
  const { world, call } = await startScripted(async (request) => {
    const body = new TextDecoder().decode(await request.readBody(1_000))
    return (body.includes('acme') ? json(200, { cents: 5 }) : fail)(request)
  })
  return async (tenant) => {
    const options = { principal: { id: 'ada', tenant } }
    const outcome = await world.run(call.outcome(toPayments.balance, { account: tenant }, options))
    return 'error' in outcome ? outcome.error.code : outcome.kind
  }
}

for (const [name, fail] of Object.entries(FAILURES)) {
  test(`accounts-have-own-breakers: a tenant whose calls end in ${name} opens only its own circuit`, async () => {
    const callFor = await startCalling(fail)

    for (let n = 0; n < 30; n += 1) await callFor('mallory')

    assert.deepEqual([await callFor('mallory'), await callFor('acme')], ['HF_CIRCUIT_OPEN', 'ok'])
  })

  test(`shared-breaker-needs-several-accounts: the shared circuit opens if one call each of many tenants ends in ${name}`, async () => {
    const callFor = await startCalling(fail)

    for (let n = 0; n < 30; n += 1) await callFor(`tenant-${n}`)

    assert.equal(await callFor('acme'), 'HF_CIRCUIT_OPEN')
  })
}

test('failures to connect open the shared circuit, whoever the calls were for', async () => {
  const callFor = await startCalling(notSent)

  for (let n = 0; n < 30; n += 1) await callFor('globex')

  assert.equal(await callFor('acme'), 'HF_CIRCUIT_OPEN')
})
