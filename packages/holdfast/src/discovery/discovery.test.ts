import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../errors/index.ts'
import { ManualWorld } from '../../../../test/support/manual-world.ts'
import { type Located, type Lookup, Topology } from './discovery.ts'

const A: Located = { origins: ['http://10.0.0.1:80'] }
const B: Located = { origins: ['http://10.0.0.2:80'] }

function watching(lookup: Lookup): { readonly world: ManualWorld; readonly topology: Topology } {
  const world = new ManualWorld()
  return { world, topology: new Topology(world, new Map([['payments', lookup]])) }
}

test('after the start a call knows where to go without waiting, and a move is followed', async () => {
  let said = A
  const { world, topology } = watching(async () => said)
  await world.run(topology.start())

  const before = topology.resolve('payments')
  said = B
  await world.advance(12_001)

  assert.deepEqual(before, A.origins)
  assert.deepEqual(topology.resolve('payments'), B.origins)
  topology.stop()
  assert.equal(world.timersPending, 0)
})

test('W1: a timer that rings a little early does not end the looking up', async () => {
  const exact = new ManualWorld()
  let asked = 0
  const lookup: Lookup = async () => {
    asked += 1
    return A
  }
  const after: typeof exact.timers.after = (ms, run) =>
    exact.timers.after(ms > 1 ? ms - 0.5 : ms, run)
  const { clock, random, network } = exact
  const world = { clock, random, network, timers: { after } }
  const topology = new Topology(world, new Map([['payments', lookup]]))
  await exact.run(topology.start())

  await exact.advance(120_000)

  assert.ok(asked > 10, `it was asked ${asked} times in two minutes`)
  topology.stop()
})

test('a directory that never answers does not keep a process from starting', async () => {
  const { world, topology } = watching(() => new Promise(() => {}))

  await world.run(topology.start())

  assert.equal(world.clock.monotonicMs(), 3_000)
  assert.throws(
    () => topology.resolve('payments'),
    (error) => isHoldfastError(error, 'HF_CALL_NOT_SENT') && error.effect === 'none',
  )
  topology.stop()
  assert.equal(world.timersPending, 0)
})

test('W3: a lookup that is under way when it stops leaves no timer behind', async () => {
  const { world, topology } = watching(() => new Promise(() => {}))
  const started = topology.start()

  topology.stop()
  await world.run(started)

  assert.equal(world.clock.monotonicMs(), 0)
  assert.equal(world.timersPending, 0)
})

test('W2: fifty calls that find a dead address are one lookup', async () => {
  let asked = 0
  const { world, topology } = watching(async () => {
    asked += 1
    return A
  })
  await world.run(topology.start())
  await world.advance(2_000)

  for (let call = 0; call < 50; call += 1) topology.unreachable('payments')
  await world.advance(500)

  assert.equal(asked, 2)
  topology.stop()
})

test('W1: it gives the same list until the list has changed', async () => {
  const { world, topology } = watching(async () => ({ origins: [...A.origins] }))
  await world.run(topology.start())
  const before = topology.resolve('payments')

  await world.advance(60_000)

  assert.equal(topology.resolve('payments'), before)
  topology.stop()
})

test('W3: after the stop nothing is asked', async () => {
  let asked = 0
  const { world, topology } = watching(async () => {
    asked += 1
    return A
  })
  await world.run(topology.start())

  topology.stop()
  topology.unreachable('payments')
  await world.advance(3_600_000)

  assert.equal(asked, 1)
  assert.equal(world.timersPending, 0)
})
