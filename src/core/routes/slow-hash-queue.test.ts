import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Deadline } from '../base/time/deadline.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { SlowHashQueue } from './slow-hash-queue.ts'

test('two hashes run at a time, the queue is bounded, and an expired request is not hashed', async () => {
  const world = new ManualWorld()
  const queue = new SlowHashQueue()
  const { promise, resolve } = Promise.withResolvers<void>()
  let started = 0
  const hash = (ms: number): Promise<string> =>
    queue
      .run(Deadline.in(world.clock, ms), () => ((started += 1), promise))
      .then(
        () => 'ok',
        () => 'rejected',
      )
  const accepted = Array.from({ length: 66 }, (_, n) => hash(n < 10 ? 5_000 : 100))

  assert.deepEqual([await hash(5_000), started], ['rejected', 2])
  await world.advance(1_000)
  resolve()

  assert.equal((await Promise.all(accepted)).filter((each) => each === 'ok').length, 10)
  assert.deepEqual([await hash(5_000), started], ['ok', 11])
})
