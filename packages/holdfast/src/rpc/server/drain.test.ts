import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Deadline } from '../../time/index.ts'
import { isHoldfastError } from '../../errors/index.ts'
import { ManualWorld, settle } from '../../../../../test/support/manual-world.ts'
import { Gate } from './drain.ts'

test('G1: after drain nobody enters', async () => {
  const gate = new Gate(new ManualWorld())

  await gate.drain()

  assert.throws(
    () => gate.enter(),
    (error) => isHoldfastError(error, 'HF_DRAINING'),
  )
})

test('G2: drain ends when the last one has left, and leaves no timer behind', async () => {
  const world = new ManualWorld()
  const gate = new Gate(world)
  gate.enter()
  gate.enter()
  gate.promise(Deadline.in(world.clock, 1_000))
  let isDrained = false
  const drained = gate.drain().then(() => (isDrained = true))

  gate.leave()
  await settle()
  const wasDrained = isDrained
  gate.leave()
  await drained

  assert.equal(wasDrained, false)
  assert.equal(gate.inside, 0)
  assert.equal(world.timersPending, 0)
})

test('G2: drain does not wait longer than the longest deadline that was accepted', async () => {
  const world = new ManualWorld()
  const gate = new Gate(world)
  gate.enter()
  gate.promise(Deadline.in(world.clock, 700))
  gate.promise(Deadline.in(world.clock, 200))

  await world.run(gate.drain())

  assert.equal(world.clock.monotonicMs(), 700)
  assert.equal(gate.inside, 1)
})
