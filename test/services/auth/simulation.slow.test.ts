/**
 * Simulates users of two tenants who send the same idempotency keys, under faults.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, external, system } from 'holdfast/services'
import { simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { createTestIssuer } from 'holdfast-dev/tokens'
import { byLevel } from '../../support/level.ts'
import { findProtectedRun } from '../../support/seeds.ts'
import { notes, notesSystem } from './notes-system.ts'

const USERS = [
  { id: 'ada', tenant: 'a' },
  { id: 'ben', tenant: 'a' },
  { id: 'ada', tenant: 'b' },
] as const
const EXPECTED = USERS.map(({ id, tenant }, index) => ({ id: `n${index}`, author: id, tenant }))

const scenario: SimulateOptions = {
  workload: async (world) => {
    await world.concurrently(2 * USERS.length, async (count) => {
      const index = count % USERS.length
      const client = world.client(notes, { principal: USERS[index] ?? USERS[0] })
      await world.retryUntilResolved(async () =>
        client.write.outcome({ id: `n${index}` }, { idempotencyKey: 'same' }),
      )
    })
    const guest = world.client(notes, { principal: { id: 'guest', tenant: 'a' } })
    assert.notEqual((await guest.write.outcome({ id: 'denied' })).kind, 'ok')
  },
  eventually: {
    'each note is audited once, for its author and tenant': async ({ sql }) => {
      assert.deepEqual(await sql('audit', 'select * from entry order by id'), EXPECTED)
    },
  },
}

for (const options of [{}, { broker: 'reliable' }] as const)
  test(`${'broker' in options ? 'through a broker' : 'over HTTP'}, the principal reaches the subscriber`, async () => {
    await findProtectedRun(
      {
        recorded: 2,
        searchUpTo: byLevel({ push: 20, full: 4 }),
        isReached: ({ faultsFired }) => 'response-loss' in faultsFired,
      },
      (seeds: readonly number[]) => simulate(notesSystem(), { ...scenario, ...options, seeds }),
    )
  })

test('tokens are verified with keys from a simulated issuer, deterministically and off the trace', async () => {
  const { services } = notesSystem({ jwt: { jwks: 'https://issuer/keys' } })
  const withIssuer = system('notes', { services, external: [external(contract('issuer', {}))] })
  const keys = createTestIssuer().environment.HOLDFAST_JWT_JWKS
  let token = ''
  const run = async (): ReturnType<typeof simulate> =>
    simulate(withIssuer, {
      seeds: [1],
      faults: [],
      keepTrace: true,
      stubs: { issuer: () => ({ fetch: () => new Response(keys) }) },
      workload: async (world) => {
        token = world.token({ sub: 'ada', org: 'a' })
        const headers = { authorization: `Bearer ${token}` }
        assert.equal((await world.request('notes', { path: '/history', headers })).text, '[]')
        assert.equal((await world.request('notes', { path: '/history' })).status, 401)
      },
    })

  const [first, second] = [await run(), await run()]

  assert.deepEqual(first.violations, [])
  assert.equal(first.traceHash, second.traceHash)
  assert.ok(!JSON.stringify(first).includes(token.slice(-40)))
})
