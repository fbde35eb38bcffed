import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pay } from '../../../../../test/support/payments.ts'
import { ManualWorld } from '../../../../../test/support/manual-world.ts'
import { Neighbour } from './upstream.ts'

test('N2: of a large fleet one process has to do with a hundred instances, and keeps to them', () => {
  const world = new ManualWorld()
  const draw = (): number => world.random.float()
  const neighbour = new Neighbour(pay.authorize.policy.edge, world.clock)
  const fleet = Array.from({ length: 1_000 }, (_, n) => `http://payments-${n}:8080`)
  const asked = new Set<string>()

  for (let n = 0; n < 5_000; n += 1) {
    // Each answer of a directory is a list of its own.
    neighbour.update([...fleet], draw)
    asked.add(neighbour.pick([], draw, n)?.id ?? '')
  }

  assert.ok(asked.size > 50 && asked.size <= 100, String(asked.size))
})
