/**
 * Tests that edges do not have the retry defects that are found in other libraries. The first
 * comment in each test describes the original defect.
 *
 * The 22 numbered defects in this folder were measured in November 2026 in opossum, cockatiel,
 * undici, rate-limiter-flexible and p-limit.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { edge } from '../../src/calls/model/edge.ts'
import type { ManualWorld } from '../support/manual-world.ts'
import { payments } from '../support/payments.ts'
import { loseConnection, notSent, startScripted, neverRespond } from '../support/scripted-server.ts'
import {
  account,
  balanceHandler,
  codeOf,
  createAbortableEdge,
  createSlowUpstream,
} from './support/fixtures.ts'

test('10: an aborted call is not retried', async () => {
  // The backoff continued after the abort, and the retry was sent although the caller was gone.
  const { world, callBalance } = await createAbortableEdge(loseConnection, {
    only: 'all',
    deadline: '10s',
  })
  const controller = new AbortController()
  const result = callBalance(controller.signal)
  await world.advance(0)

  controller.abort()
  await world.run(result)
  await world.advance(60_000)

  assert.equal(world.network.sent.length, 1)
  assert.equal(world.timersPending, 0)
})

test('11: an aborted call does not occupy a queue slot', async () => {
  // Aborted waiters filled the bulkhead's queue, so active callers were rejected.
  const ref: { world?: ManualWorld } = {}
  const slow = createSlowUpstream(() => ref.world ?? assert.fail('the world is not set'), 30)
  const { world, callBalance } = await createAbortableEdge(slow.handler, {
    only: 'all',
    deadline: '1s',
    concurrency: { perInstance: 1, queue: 1, queueTimeout: '100ms' },
  })
  ref.world = world
  const controller = new AbortController()
  const first = callBalance()
  await world.advance(0)
  const aborted = callBalance(controller.signal)
  await world.advance(0)

  controller.abort()
  await world.advance(0)
  const active = callBalance()

  const results = await world.run(Promise.all([first, aborted, active]))
  assert.deepEqual(
    results.map(({ kind }) => kind),
    ['ok', 'failed', 'ok'],
  )
})

for (const [failureName, failure] of Object.entries({
  lost: loseConnection,
  'never sent': notSent,
})) {
  test(`12: calls that fail together do not retry together (${failureName})`, async () => {
    // Without jitter, a thousand callers retried within the same 10 ms, three times in a row.
    const failures = Array.from({ length: 40 }, () => failure)
    const { world, call } = await startScripted(...failures, balanceHandler)
    const many = edge(payments, {
      only: 'all',
      deadline: '10s',
      concurrency: 100,
      ops: { balance: { retry: { maxAttempts: 2 }, breaker: false } },
    })
    const atMs = await recordSendTimes(world)

    const calls = Array.from({ length: 10 }, async () => call.outcome(many.balance, account))
    await world.run(Promise.all(calls))

    const retries = atMs.filter((each) => each > 0)
    assert.ok(retries.length >= 9, `only ${retries.length} retries were delayed`)
    assert.ok(new Set(retries.map(Math.floor)).size >= retries.length / 2, retries.join(' '))
  })
}

/** Returns an array that records the simulated time of each request, in milliseconds. */
async function recordSendTimes(world: ManualWorld): Promise<readonly number[]> {
  const atMs: number[] = []
  const send = world.network.send.bind(world.network)
  world.network.send = async (origin, request) => {
    atMs.push(world.clock.monotonicMs())
    return send(origin, request)
  }
  return atMs
}

test("13: `Retry-After` is honored in full and is not capped at the client's maximum backoff", async () => {
  // A two-minute `Retry-After` was cut to 30 seconds, so the upstream received four times as many
  // requests.
  const headers = { 'retry-after': '120' }
  const busy = async () => ({ status: 429, headers, body: new Uint8Array() })
  const { world, call } = await startScripted(busy, balanceHandler)
  const atMs = await recordSendTimes(world)
  const paymentsEdge = edge(payments, { only: 'all', deadline: '1s' })

  for (let second = 0; second < 125; second += 1) {
    await world.run(call.outcome(paymentsEdge.balance, account))
    await world.advance(1_000)
  }

  const [first = 0, second = 0] = atMs
  assert.ok(second - first >= 120_000, `${second - first} ms`)
})

test('14: a timeout while waiting for response headers is retried like any other timeout', async () => {
  // The most common failure, a header timeout, was not retried.
  const { world, call } = await startScripted(neverRespond, balanceHandler)
  const twice = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { retry: { maxAttempts: 2 } } },
  })

  assert.equal(codeOf(await world.run(call.outcome(twice.balance, account))), 'ok')
})
