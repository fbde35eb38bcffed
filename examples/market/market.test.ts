/**
 * Runs the market scenario with a few seeds. Use `holdfast sim` to run more.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate, type Stub } from 'holdfast-dev/sim'
import { scenario } from './market.sim.ts'
import { market } from './system.ts'

test('the market invariants hold under injected faults', async () => {
  const result = await simulate(market, { ...scenario, seeds: 2 })

  assert.deepEqual(result.violations, [])
  assert.ok(Object.keys(result.faultsFired).length > 3, 'several kinds of fault were injected')
})

test('the simulator finds a double charge if the provider ignores idempotency keys', async () => {
  const result = await simulate(market, {
    ...scenario,
    seeds: 3,
    faults: ['response-loss', 'duplicate'],
    stubs: { provider: providerWithoutKeys },
  })

  const violated = new Set(result.violations.map(({ check }) => check))
  assert.deepEqual([...violated], ['no card is charged twice for one order'])
})

/** The scenario's provider stub, with the idempotency key removed from every request. */
const providerWithoutKeys: Stub = (context) => {
  const original = scenario.stubs?.['provider']?.(context)
  assert.ok(typeof original === 'object', 'the provider stub has a fetch handler')
  return {
    fetch: (request) => {
      request.headers.delete('idempotency-key')
      return original.fetch(request)
    },
  }
}
