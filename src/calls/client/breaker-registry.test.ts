/**
 * Tests that failures for one breaker key do not affect other keys, using a callee with two shards
 * of which one is down.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { edge } from '../model/edge.ts'
import type { Outcome } from '../model/outcome.ts'
import { payments } from '../../../test/support/payments.ts'
import { json, problem, startScripted } from '../../../test/support/scripted-server.ts'
import { BreakerRegistry } from './breaker-registry.ts'

const shardFailure = problem(500, { code: 'HF_HANDLER_FAILED', effect: 'none' })

const shardOf = ({ account }: { readonly account: string }): string => account.slice(0, 2)

test('breaker-keys-are-independent: while one shard is down, all calls to the other shard succeed', async () => {
  const sharded = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { retry: { maxAttempts: 1 }, breaker: { keyBy: shardOf } } },
  })
  const { world, call } = await startScripted(async (request) => {
    const body = new TextDecoder().decode(await request.readBody(1_000))
    return (body.includes('eu') ? shardFailure : json(200, { cents: 5 }))(request)
  })
  const callOnce = async (account: string): Promise<string> => {
    const outcome: Outcome<typeof sharded.balance.operation> = await world.run(
      call.outcome(sharded.balance, { account }),
    )
    return 'error' in outcome ? outcome.error.code : outcome.kind
  }
  const codes: string[] = []

  for (let n = 0; n < 60; n += 1) {
    codes.push(await callOnce(`eu-${n}`), await callOnce(`us-${n}`))
  }

  assert.deepEqual(new Set(codes.filter((_, index) => index % 2 === 1)), new Set(['ok']))
  assert.equal(codes.filter((each) => each === 'HF_CIRCUIT_OPEN').length, 40)
})

test('breaker-keys-are-bounded: the least recently used breaker is evicted when there are too many keys', () => {
  const timesMs = { openMs: 1_000, openMsMax: 1_000, halfOpenMsMax: 10_000 }
  const policy = { callsMin: 1, failureRate: 0.5, failureOrSlowRate: 0.8, ...timesMs }
  const breakers = new BreakerRegistry({ ...policy, keyBy: (input: string) => input })
  const first = breakers.get('0')
  const second = breakers.get('1')

  breakers.get('0')
  for (let n = 2; n <= 256; n += 1) breakers.get(String(n))

  assert.equal(breakers.get('0'), first)
  assert.notEqual(breakers.get('1'), second)
})
