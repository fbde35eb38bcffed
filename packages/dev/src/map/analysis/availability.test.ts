import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chain, type Plan, buildSystem } from '../../../../../test/support/map-systems.ts'
import { buildMap, type MapOptions } from '../system-map.ts'
import type { Path } from '../path.ts'

/**
 * Makes the databases of the given services always available, so that they do not affect the
 * result.
 */
const withPerfectStores = (names: readonly string[]): MapOptions => ({
  availability: Object.fromEntries(names.map((each) => [`db(${each})`, 1])),
})

function path(plan: Plan, name: string, options?: MapOptions): Path {
  const found = buildMap(buildSystem(plan), options).paths.find((each) => each.name === name)
  assert.ok(found !== undefined, `there is a path ${name}`)
  return found
}

function assertClose(actual: number, expected: number): void {
  assert.ok(Math.abs(actual - expected) < 1e-12, `${actual} is not ${expected}`)
}

test('a chain of five services at 99.9% is available 99.501% of the time', () => {
  const names = ['a', 'b', 'c', 'd', 'e']
  const { availability } = path(chain(names), 'a.get', withPerfectStores(names))

  assertClose(availability.withFallbacks.low, 0.999 ** 5)
})

test('a service that is reached through an event is asynchronous and does not affect availability', () => {
  const viaCall = path({ a: { calls: { b: {} } }, b: {} }, 'a.get')
  const viaEvent = path(
    { a: { subscribesTo: ['b'] }, b: { subscribesTo: ['a'], route: 'GET /b' } },
    'b<a.sent',
  )

  assertClose(viaCall.availability.withFallbacks.low, 0.999 ** 4)
  assertClose(viaEvent.availability.withFallbacks.low, 0.999 ** 2)
  assert.deepEqual(viaCall.asyncDependencies, [])
  assert.deepEqual(viaEvent.asyncDependencies, ['a'])
})

test('a database that is reached over two branches of a diamond is counted once', () => {
  const calls = { left: {}, right: {} }
  const plan: Plan = {
    web: { calls },
    left: { calls: { base: {} } },
    right: { calls: { base: {} } },
    base: {},
  }
  const options = { availabilityDefault: 1, availability: { 'db(base)': 0.9 } }
  const { availability } = path(plan, 'web.get', options)

  assertClose(availability.withFallbacks.low, 0.9)
  assert.equal(availability.needs[0], 'db(base)')
})

test('fallbacks-never-lower-availability: a fallback removes a dependency, and availability is reported with and without it', () => {
  const plan: Plan = { web: { calls: { a: { hasFallback: true }, b: {} } }, a: {}, b: {} }
  const { availability } = path(plan, 'web.get')

  assertClose(availability.withFallbacks.low, 0.999 ** 4)
  assertClose(availability.withoutFallbacks.low, 0.999 ** 6)
  assert.ok(!availability.needs.includes('a'))
})

test('the calculation terminates on a cycle of calls', () => {
  const plan: Plan = { a: { calls: { b: {} }, route: 'GET /a' }, b: { calls: { a: {} } } }

  assertClose(path(plan, 'a.get').availability.withFallbacks.low, 0.999 ** 4)
  assert.equal(path(plan, 'a.get').depth.calls, Infinity)
})

test('an option with an unknown name or an invalid value throws an error that names it', () => {
  assert.throws(
    () => buildMap(buildSystem(chain(['a', 'b'])), { availability: { c: 0.5 } }),
    /'c' is not a service or database in this system/,
  )
  assert.throws(
    () => buildMap(buildSystem(chain(['a', 'b'])), { availabilityDefault: 99.9 }),
    /the availability of 'default' must be greater than 0 and at most 1, but is 99\.9/,
  )
  assert.throws(
    () => buildMap(buildSystem(chain(['a', 'b'])), { workMs: { 'c.get': 5 } }),
    /'c\.get' is not a handler in this system/,
  )
})
