/** Sweeps Better Auth and Stripe's SDK. `payouts.slow.test.ts` has Drizzle, and `examples/recipes/prisma` has Prisma. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Scenario } from 'holdfast-dev/sim'
import { sweepSome } from './sweep-some.ts'

const createScenario = (hasBug: boolean): Scenario => ({
  programs: {
    web: { entry: new URL('billing/server.ts', import.meta.url), database: 'billing' },
    jobs: {
      entry: new URL('billing/worker.ts', import.meta.url),
      database: 'billing',
      env: { HAS_BUG: String(hasBug) },
    },
  },
  vendors: { 'api.stripe.com': () => ({ fetch: () => Response.json({ id: 'pi_1' }) }) },
  flows: {
    async 'a new user tops up'(app) {
      const json = { name: 'Ada', email: 'ada@example.com', password: 'correct horse' }
      await app.fetch('/api/auth/sign-up/email', { method: 'POST', json })
      assert.equal((await app.fetch('/top-ups', { method: 'POST' })).status, 202)
      assert.equal(Object(app.calls('api.stripe.com')[0]?.input).description, json.email)
    },
  },
})

test("a signed-in user's charge survives each fault with the key of its job", async () => {
  const correct = await sweepSome({ scenario: createScenario(false) }, /the call api.stripe.com/)
  assert.deepEqual([correct.findings, correct.unchecked, correct.unjudged], [[], [], {}])
  assert.equal(correct.disturbances.fault.run, 3)
})

test('a charge without a key is repeated after a crash, and names the line that calls the SDK', async () => {
  const [finding] = (await sweepSome({ scenario: createScenario(true) }, /crashes after the call/))
    .findings
  assert.match(finding?.detail ?? '', /the effects at api.stripe.com differ/)
  // The SDK sends from a callback, whose stack has none of the user's frames.
  assert.match(finding?.line ?? '', /^billing\/worker.ts:12\b/)
})
