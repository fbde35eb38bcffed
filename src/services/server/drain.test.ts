import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Deadline } from '../../core/base/time/deadline.ts'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import { ManualWorld, settle } from '../../../test/support/manual-world.ts'
import { DrainState } from './drain.ts'

test('no-request-starts-after-drain: no request is accepted after drain is called', async () => {
  const drainState = new DrainState(new ManualWorld())

  await drainState.drain()

  assert.throws(
    () => drainState.enter(),
    (error) => isHoldfastError(error, 'HF_DRAINING'),
  )
})

test('drain-ends-by-longest-deadline: drain resolves when the last request ends, and leaves no timer behind', async () => {
  const world = new ManualWorld()
  const drainState = new DrainState(world)
  drainState.enter()
  drainState.enter()
  drainState.recordDeadline(Deadline.in(world.clock, 1_000))
  let isDrained = false
  const drained = drainState.drain().then(() => (isDrained = true))

  drainState.leave()
  await settle()
  const wasDrained = isDrained
  drainState.leave()
  await drained

  assert.equal(wasDrained, false)
  assert.equal(drainState.inFlight, 0)
  assert.equal(world.timersPending, 0)
})

test('drain-ends-by-longest-deadline: drain does not wait longer than the longest deadline that was accepted', async () => {
  const world = new ManualWorld()
  const drainState = new DrainState(world)
  drainState.enter()
  drainState.recordDeadline(Deadline.in(world.clock, 700))
  drainState.recordDeadline(Deadline.in(world.clock, 200))

  await world.run(drainState.drain())

  assert.equal(world.clock.monotonicMs(), 700)
  assert.equal(drainState.inFlight, 1)
})
