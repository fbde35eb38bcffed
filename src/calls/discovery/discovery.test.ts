import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { type LookupResult, type Lookup, ServiceDiscovery } from './discovery.ts'

const A: LookupResult = { origins: ['http://10.0.0.1:80'] }
const B: LookupResult = { origins: ['http://10.0.0.2:80'] }

function createDiscovery(lookup: Lookup): {
  readonly world: ManualWorld
  readonly discovery: ServiceDiscovery
} {
  const world = new ManualWorld()
  return { world, discovery: new ServiceDiscovery(world, new Map([['payments', lookup]])) }
}

test('resolve returns endpoints immediately after start, and picks up an address change', async () => {
  let result = A
  const { world, discovery } = createDiscovery(async () => result)
  await world.run(discovery.start())

  const before = discovery.resolve('payments')
  result = B
  await world.advance(12_001)

  assert.deepEqual(before, A.origins)
  assert.deepEqual(discovery.resolve('payments'), B.origins)
  discovery.stop()
  assert.equal(world.timersPending, 0)
})

test('resolve-never-waits: a timer that fires slightly early does not stop the lookups', async () => {
  const exact = new ManualWorld()
  let lookupCount = 0
  const lookup: Lookup = async () => {
    lookupCount += 1
    return A
  }
  const after: typeof exact.timers.after = (ms, run) =>
    exact.timers.after(ms > 1 ? ms - 0.5 : ms, run)
  const { clock, random, network } = exact
  const world = { clock, random, network, timers: { after } }
  const discovery = new ServiceDiscovery(world, new Map([['payments', lookup]]))
  await exact.run(discovery.start())

  await exact.advance(120_000)

  assert.ok(lookupCount > 10, `only ${lookupCount} lookups ran in two minutes`)
  discovery.stop()
})

test('an unresponsive resolver does not prevent the process from starting', async () => {
  const { world, discovery } = createDiscovery(() => new Promise(() => {}))

  await world.run(discovery.start())

  assert.equal(world.clock.monotonicMs(), 3_000)
  assert.throws(
    () => discovery.resolve('payments'),
    (error) => isHoldfastError(error, 'HF_CALL_NOT_SENT') && error.effect === 'none',
  )
  discovery.stop()
  assert.equal(world.timersPending, 0)
})

test('stopped-discovery-leaves-no-timer: stopping during a lookup leaves no timer behind', async () => {
  const { world, discovery } = createDiscovery(() => new Promise(() => {}))
  const started = discovery.start()

  discovery.stop()
  await world.run(started)

  assert.equal(world.clock.monotonicMs(), 0)
  assert.equal(world.timersPending, 0)
})

test('one-lookup-per-name: fifty calls to an unreachable address trigger one lookup', async () => {
  let lookupCount = 0
  const { world, discovery } = createDiscovery(async () => {
    lookupCount += 1
    return A
  })
  await world.run(discovery.start())
  await world.advance(2_000)

  for (let call = 0; call < 50; call += 1) discovery.reportUnreachable('payments')
  await world.advance(500)

  assert.equal(lookupCount, 2)
  discovery.stop()
})

test('resolve-never-waits: resolve returns the same array until the endpoints change', async () => {
  const { world, discovery } = createDiscovery(async () => ({ origins: [...A.origins] }))
  await world.run(discovery.start())
  const before = discovery.resolve('payments')

  await world.advance(60_000)

  assert.equal(discovery.resolve('payments'), before)
  discovery.stop()
})

test('stopped-discovery-leaves-no-timer: no lookup starts after stop', async () => {
  let lookupCount = 0
  const { world, discovery } = createDiscovery(async () => {
    lookupCount += 1
    return A
  })
  await world.run(discovery.start())

  discovery.stop()
  discovery.reportUnreachable('payments')
  await world.advance(3_600_000)

  assert.equal(lookupCount, 1)
  assert.equal(world.timersPending, 0)
})
