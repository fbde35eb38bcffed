import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pay } from '../../../test/support/payments.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { Upstream } from './upstream.ts'

test('endpoints-follow-the-resolver: a process uses a stable subset of at most 100 instances of a large service', () => {
  const world = new ManualWorld()
  const random = (): number => world.random.float()
  const upstream = new Upstream(pay.authorize.policy.edge, world.clock)
  const origins = Array.from({ length: 1_000 }, (_, n) => `http://payments-${n}:8080`)
  const selected = new Set<string>()

  for (let n = 0; n < 5_000; n += 1) {
    // Service discovery returns a new array each time.
    upstream.update([...origins], random)
    selected.add(upstream.pick([], random, n)?.id ?? '')
  }

  assert.ok(selected.size > 50 && selected.size <= 100, String(selected.size))
})
