/**
 * Goal: what fails for one class of calls costs no other. Method: a callee of two shards, one of which is
 * dead, and a clock that the test moves.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { edge, type Outcome } from '../../model/index.ts'
import { payments } from '../../../../../test/support/payments.ts'
import { json, problem, scripted } from '../../../../../test/support/scripted.ts'
import { Circuits } from './breaker-registry.ts'

const dead = problem(500, { code: 'HF_HANDLER_FAILED', effect: 'none' })

const shardOf = ({ account }: { readonly account: string }): string => account.slice(0, 2)

test('R1: while one shard is dead, the calls to the other are sent, and all succeed', async () => {
  const sharded = edge(payments, {
    deadline: '1s',
    ops: { balance: { retry: 1, breaker: { per: shardOf } } },
  })
  const { world, call } = await scripted(async (request) => {
    const body = new TextDecoder().decode(await request.readBody(1_000))
    return (body.includes('eu') ? dead : json(200, { cents: 5 }))(request)
  })
  const ask = async (account: string): Promise<string> => {
    const outcome: Outcome<typeof sharded.balance.operation> = await world.run(
      call.outcome(sharded.balance, { account }),
    )
    return 'error' in outcome ? outcome.error.code : outcome.kind
  }
  const ended: string[] = []

  for (let n = 0; n < 60; n += 1) {
    // oxlint-disable-next-line no-await-in-loop -- one after the other is the load.
    ended.push(await ask(`eu-${n}`), await ask(`us-${n}`))
  }

  assert.deepEqual(new Set(ended.filter((_, index) => index % 2 === 1)), new Set(['done']))
  assert.equal(ended.filter((each) => each === 'HF_CIRCUIT_OPEN').length, 40)
})

test('R2: of more classes than are kept, the one that was asked for longest ago begins anew', () => {
  const timesMs = { openMs: 1_000, openMsMax: 1_000, trialMsMax: 10_000 }
  const policy = { callsMin: 1, failureShare: 0.5, badShare: 0.8, ...timesMs }
  const circuits = new Circuits({ ...policy, per: (input: string) => input })
  const first = circuits.of('0')
  const second = circuits.of('1')

  circuits.of('0')
  for (let n = 2; n <= 256; n += 1) circuits.of(String(n))

  assert.equal(circuits.of('0'), first)
  assert.notEqual(circuits.of('1'), second)
})
