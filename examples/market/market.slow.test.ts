/**
 * Runs the market scenario with a few seeds. Use `holdfast sim` to run more.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { stub } from 'holdfast-dev/testing'
import { isFull } from '../../test/support/level.ts'
import { assertProtected, findFailure } from '../../test/support/seeds.ts'
import { provider } from './provider/contract.ts'
import { providerOptions } from './provider/stub.ts'
import { expectedOutcomes, scenario } from './market.sim.ts'
import { market } from './system.ts'

// On a push, the next test checks the same invariants with fewer kinds of fault.
if (isFull)
  test('the market invariants hold under injected faults', async () => {
    const result = await simulate(market, { ...scenario, seeds: 2 })

    assert.deepEqual(result.violations, [])
    assert.ok(Object.keys(result.faultsFired).length > 3, 'several kinds of fault were injected')
  })

test('crashes and lost messages do not change which orders are paid', async () => {
  const result = await simulate(market, {
    ...scenario,
    seeds: 1,
    faults: ['crash', 'request-loss', 'response-loss', 'duplicate', 'workflow-crash'],
    finally: { ...scenario.finally, ...expectedOutcomes },
  })

  assertProtected(result, ['crash', 'response-loss'])
})

// On a push, `test/failures/lost-response.pg.test.ts` finds a double charge in a smaller system.
if (isFull)
  test('the simulator finds a double charge if the provider ignores idempotency keys', async () => {
    const result = await findFailure({ recorded: 1, searchUpTo: 3 }, (seeds) =>
      simulate(market, {
        ...scenario,
        seeds,
        faults: ['response-loss', 'duplicate'],
        stubs: { provider: providerWithoutKeys },
      }),
    )

    const violated = new Set(result.violations.map(({ check }) => check))
    assert.deepEqual([...violated], ['no card is charged twice for one order'])
  })

/** The provider's stub, with the idempotency key removed from every authorization. */
const providerWithoutKeys = stub(provider, {
  ...providerOptions,
  intercept: async ({ request, next }) => {
    const copy = new Request(request)
    if (copy.url.endsWith('/charges')) copy.headers.delete('idempotency-key')
    return next(copy)
  },
})
