/**
 * N7: a service moves, and a cached address points to a dead instance.
 *
 * Callers should follow a service to its new address. Payments moves, its old address refuses
 * connections or drops requests, and the resolver returns the new address two seconds later.
 * Callers send ten requests per second, either to the address resolved at startup or through
 * service discovery.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LookupResult, ServiceDiscovery } from '../../src/calls/discovery/discovery.ts'
import { createClient } from '../../src/calls/client/client.ts'
import { edge } from '../../src/calls/model/edge.ts'
import type { WireHandler } from '../../src/core/base/world/network.ts'
import { ManualWorld } from '../support/manual-world.ts'
import { payments } from '../support/payments.ts'
import { json, notSent, neverRespond } from '../support/scripted-server.ts'

const OLD = 'http://payments:1'
const NEW = 'http://payments:2'
const MOVED_MS = 5_000
const RESOLVER_UPDATED_MS = 7_000
const END_MS = 60_000
const INTERVAL_MS = 100

const toPayments = edge(payments, {
  only: 'all',
  deadline: '300ms',
  ops: { balance: { retry: { maxAttempts: 2 } } },
})

/** Returns the success rate for each ten-second interval. */
async function measureSuccessRates(
  resolution: 'cached' | 'discovery',
  dead: WireHandler,
): Promise<readonly number[]> {
  const world = new ManualWorld()
  const nowMs = (): number => world.clock.monotonicMs()
  const healthy = json(200, { cents: 5 })
  await world.network.listen({ host: 'payments', port: 1 }, (request) =>
    nowMs() < MOVED_MS ? healthy(request) : dead(request),
  )
  await world.network.listen({ host: 'payments', port: 2 }, healthy)
  const resolver = async (): Promise<LookupResult> => ({
    origins: [nowMs() < RESOLVER_UPDATED_MS ? OLD : NEW],
  })
  const discovery = new ServiceDiscovery(world, new Map([['payments', resolver]]))
  await world.run(discovery.start())
  const [found] = discovery.resolve('payments')
  const call = createClient({
    world,
    resolve: resolution === 'cached' ? () => found ?? '' : (target) => discovery.resolve(target),
    unreachable: (target) => discovery.reportUnreachable(target),
  })
  const successes: number[] = []
  const calls: Promise<void>[] = []
  const send = async (span: number): Promise<void> => {
    const { kind } = await call.outcome(toPayments.balance, { account: 'a' })
    if (kind === 'ok') successes[span] = (successes[span] ?? 0) + 1
  }
  for (let atMs = 0; atMs < END_MS; atMs += INTERVAL_MS) {
    calls.push(send(Math.floor(atMs / 10_000)))
    await world.advance(INTERVAL_MS)
  }
  await world.run(Promise.all(calls))
  discovery.stop()
  return Array.from({ length: 6 }, (_, span) => (successes[span] ?? 0) / 100)
}

for (const [behavior, dead] of [
  ['refuses connections', notSent],
  ['drops requests', neverRespond],
] as const)
  test(`with a cached address, every call fails once the old instance ${behavior}`, async () => {
    const rates = await measureSuccessRates('cached', dead)

    assert.deepEqual(rates.slice(1), [0, 0, 0, 0, 0])
  })

test('with service discovery, a refused connection triggers a lookup that finds the new address', async () => {
  const rates = await measureSuccessRates('discovery', notSent)

  assert.ok(
    (rates[0] ?? 0) >= 0.78,
    'calls fail only during the two seconds in which the resolver is stale',
  )
  assert.deepEqual(rates.slice(1), [1, 1, 1, 1, 1])
})

test('with service discovery, an address that drops requests is replaced at the next refresh', async () => {
  const rates = await measureSuccessRates('discovery', neverRespond)

  assert.ok((rates[1] ?? 0) >= 0.8)
  assert.deepEqual(rates.slice(2), [1, 1, 1, 1])
})
