import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chain, type Plan, buildSystem } from '../../../../../test/support/map-systems.ts'
import { at } from '../lookup.ts'
import type { Finding, FindingCode } from './finding.ts'
import { buildGraph } from '../graph.ts'
import { buildCallGraph } from '../analysis/call-graph.ts'
import { lintDeclarations } from './declaration-lints.ts'
import { buildMap, type MapOptions } from '../system-map.ts'

function findAll(plan: Plan, code: FindingCode, options: MapOptions = {}): readonly Finding[] {
  return buildMap(buildSystem(plan), options).findings.filter((each) => each.code === code)
}

function findOne(plan: Plan, code: FindingCode, options: MapOptions = {}): Finding {
  const all = findAll(plan, code, options)
  assert.equal(all.length, 1, `${code}: ${all.length} found`)
  return at(all, 0)
}

test('a chain of two services with events has no errors or warnings', () => {
  const plan: Plan = { ...chain(['web', 'orders']), mail: { subscribesTo: ['orders'] } }
  const { findings } = buildMap(
    buildSystem({ ...plan, web: { ...plan['web'], subscribesTo: ['mail'] } }),
  )

  assert.deepEqual(
    findings.filter(({ severity }) => severity !== 'note'),
    [],
  )
})

test('a cycle of calls is an error that lists its handlers', () => {
  const plan: Plan = {
    web: { calls: { a: {} } },
    a: { calls: { b: {} } },
    b: { calls: { c: {}, a: {} } },
    c: { calls: { a: {} } },
  }
  const cycle = findOne(plan, 'cycle')

  assert.equal(cycle.severity, 'error')
  assert.equal(cycle.path.length, 3)
  assert.deepEqual([...new Set(cycle.path)].toSorted(), ['a.get', 'b.get'])
  assert.equal(cycle.path[0], cycle.path.at(-1))
  assert.deepEqual(findAll({ ...plan, c: {}, b: {} }, 'cycle'), [])
})

test('a service that calls itself is a cycle', () => {
  assert.deepEqual(findOne({ a: { calls: { a: {} } } }, 'cycle').path, ['a.get', 'a.get'])
})

test('a loop that passes through an event is not a cycle', () => {
  const plan: Plan = { a: { calls: { b: {} }, subscribesTo: ['b'] }, b: {} }

  assert.deepEqual(findAll(plan, 'cycle'), [])
})

test('a shared database is an error that names both services', () => {
  const shared = findOne({ a: { store: 'main' }, b: { store: 'main' }, c: {} }, 'shared-database')

  assert.deepEqual(shared.path, ['a', 'b'])
  assert.match(shared.message, /a and b share a database/)
})

test('a call depth of three is accepted, four is a warning, and seven is an error', () => {
  const names = Array.from({ length: 8 }, (_, index) => `s${index}`)
  const severities = (length: number): string[] =>
    findAll(chain(names.slice(0, length), { maxAttempts: 1 }), 'deep-call-chain').map(
      ({ severity }) => severity,
    )

  assert.deepEqual(severities(4), [])
  assert.deepEqual(severities(5), ['warning'])
  assert.deepEqual(severities(8), ['error'])
})

test('retries in two layers are reported with their path, and retries in one layer are not', () => {
  const finding = findOne(chain(['web', 'a', 'b'], { maxAttempts: 3 }), 'retry-amplification')

  assert.match(finding.message, /one request can become 9 at b\.get \(at most 1\.21 on average\)/)
  assert.equal(finding.severity, 'note')
  assert.deepEqual(finding.path, ['web.get', 'a.get', 'b.get'])
  const outermost = {
    ...chain(['web', 'a', 'b'], { maxAttempts: 1 }),
    web: { calls: { a: { maxAttempts: 3 } } },
  }
  assert.deepEqual(findAll(outermost as Plan, 'retry-amplification'), [])
})

test('attempts that do not fit within the deadline are a warning', () => {
  const plan = chain(['web', 'a'], { maxAttempts: 5, deadline: '100ms' })

  assert.match(findOne(plan, 'attempts-do-not-fit').message, /100 ms deadline fits only 1 of 5/)
  assert.deepEqual(
    findAll(chain(['web', 'a'], { maxAttempts: 5, deadline: '2s' }), 'attempts-do-not-fit'),
    [],
  )
})

test("a deadline longer than the caller's is a warning", () => {
  const plan: Plan = {
    web: { calls: { a: { deadline: '1s' } } },
    a: { calls: { b: { deadline: '2s' } } },
    b: {},
  }
  const { location, message } = findOne(plan, 'deadline-outlives-caller')
  assert.equal(location, 'a>b.get')
  assert.match(
    message,
    /the 2 s deadline cannot be fully used, because web>a\.get gives a\.get only 1 s/,
  )
})

test("calls that together exceed the caller's deadline are a note", () => {
  const plan: Plan = {
    web: { calls: { a: { deadline: '1s' } } },
    a: { calls: { b: { deadline: '600ms' }, c: { deadline: '600ms' } } },
    b: {},
    c: {},
  }

  assert.match(findOne(plan, 'deadline-overcommitted').message, /its 2 calls can take 1\.2 s/)
  assert.deepEqual(
    findAll(plan, 'deadline-overcommitted', { causes: { 'a.get': { calls: { 'a>b.get': 1 } } } }),
    [],
  )
})

test('retrying a call that is not idempotent is an error, even if the declaration was accepted', () => {
  const map = buildMap(buildSystem(chain(['web', 'a'], { maxAttempts: 3 })))
  const calls = map.calls.map((each) => ({
    ...each,
    edge: { ...each.edge, isIdempotent: false },
  }))

  const [first] = lintDeclarations({ ...map, calls })

  assert.equal(first?.code, 'retry-without-key')
})

test('an edge that no handler can use is a warning', () => {
  const plan: Plan = chain(['web', 'a'])
  const options: MapOptions = { causes: { 'web.get': { calls: {} } } }

  assert.equal(findOne(plan, 'unreachable-edge', options).location, 'web>a.get')
  assert.deepEqual(findAll(plan, 'unreachable-edge'), [])
})

test('a service that all paths depend on is reported, and so is its database', () => {
  const calls = { hub: {} }
  const plan: Plan = { a: { calls }, b: { calls }, hub: { subscribesTo: ['a', 'b'] } }

  assert.deepEqual(
    findAll(plan, 'single-point-of-failure').map((each) => each.location),
    ['hub', 'db(hub)'],
  )
  const withFallback = { calls: { hub: { hasFallback: true } } }
  assert.deepEqual(
    findAll(
      { a: withFallback, b: withFallback, hub: plan['hub'] ?? {} },
      'single-point-of-failure',
    ),
    [],
  )
})

test('an event without subscribers is a note', () => {
  const plan: Plan = { a: { subscribesTo: ['b'] }, b: {} }

  assert.deepEqual(
    findAll(plan, 'event-without-subscribers').map((each) => each.location),
    ['a.sent'],
  )
})

test('callers-precede-callees: callers come before their callees', () => {
  const { handlers, steps } = buildCallGraph(buildGraph(buildSystem(chain(['c', 'b', 'a', 'd']))))

  for (const [index, each] of steps.entries()) for (const { to } of each) assert.ok(to > index)
  assert.deepEqual(
    handlers.map(({ service }) => service),
    ['c', 'b', 'a', 'd'],
  )
})

test('the second of two services with the same public route is reported, even if the parameter names differ', () => {
  const shop = { route: 'GET /orders/:id' } as const
  const admin = { route: 'GET /orders/:orderId' } as const

  assert.equal(findOne({ shop, admin }, 'route-shadowed').location, 'admin.get')
  assert.deepEqual(findAll({ shop, admin: { route: 'GET /admin' } }, 'route-shadowed'), [])
})
