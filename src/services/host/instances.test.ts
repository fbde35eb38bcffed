import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nodeRandom } from '../../core/base/world/node.ts'
import type { ServiceContext } from '../context/service-context.ts'
import { Instances } from './instances.ts'

test('an unreachable instance is avoided for a while, although it is the least busy', () => {
  let nowMs = 0
  const world = { random: nodeRandom, clock: { monotonicMs: () => nowMs } }
  const context = { world, resolve: () => ['down', 'up'] }
  const instances = new Instances(context as unknown as ServiceContext)
  instances.track('up', 1)

  instances.markUnreachable('down')
  const first = instances.pick('orders')
  nowMs = 5_000

  assert.deepEqual([first, instances.pick('orders')], ['up', 'down'])
})
