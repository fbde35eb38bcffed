/**
 * Tests for retry amplification, with expected values computed by hand.
 *
 * Three layers of three attempts give 3 · 3 · 3 requests. In the example, web calls orders, which
 * calls inventory twice, which calls pricing, all with three attempts. That gives 3 · 2 · 3 · 3 =
 * 54 requests, 2 · 1.1³ = 2.662 with a 10% retry budget, and 2 · 3 = 6 with retry suppression.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { chain, buildSystem } from '../../../../../test/support/map-systems.ts'
import { heaviestWay, type Load, loadsFrom } from './amplification.ts'
import { at } from '../at.ts'
import { type Calling, callingOf } from './call-graph.ts'
import { type Causes, type Graph, buildGraph } from '../graph.ts'
import type { EdgePolicySummary } from '../edge-policy.ts'
import { buildMap } from '../system-map.ts'

function withPolicy(graph: Graph, change: Partial<EdgePolicySummary>): Calling {
  const handlers = graph.handlers.map((handler) => ({
    ...handler,
    calls: handler.calls.map(({ arrow, times }) => ({
      times,
      arrow: { ...arrow, policy: { ...arrow.policy, ...change } },
    })),
  }))
  return callingOf({ ...graph, handlers })
}

function load(calling: Calling, from: string, to: string): Load | undefined {
  const place = (name: string): number =>
    calling.handlers.findIndex((each) => each.name === `${name}.ask`)
  return loadsFrom(calling, place(from)).get(place(to))
}

const example = buildSystem(chain(['web', 'orders', 'inventory', 'pricing'], { maxAttempts: 3 }))
const causes: Causes = { 'orders.ask': { calls: { 'orders>inventory.ask': 2 } } }

test('three layers of three attempts turn one request into 27, or 1.33 with retry budgets, or 3 with retry suppression', () => {
  const map = buildMap(buildSystem(chain(['web', 'a', 'b', 'c'], { maxAttempts: 3 })))
  const path = map.paths.find(({ name }) => name === 'web.ask')

  assert.equal(path?.amplification.product, 27)
  assert.equal(path?.amplification.bounded.toFixed(3), '1.331')
  assert.equal(path?.amplification.down, 3)
  assert.deepEqual(path?.amplification.path, ['web.ask', 'a.ask', 'b.ask', 'c.ask'])
  assert.equal(path?.depth.calls, 3)
})

test('the example makes 54 requests without protection', () => {
  const naive = { budgetRatio: undefined, isStamped: false }
  const found = load(withPolicy(buildGraph(example, causes), naive), 'web', 'pricing')

  assert.deepEqual([found?.base, found?.product, found?.bounded, found?.down], [2, 54, 54, 54])
})

test('the example makes 2.66 requests with a 10% retry budget on each edge', () => {
  const calling = withPolicy(buildGraph(example, causes), { budgetRatio: 0.1 })

  assert.equal(load(calling, 'web', 'pricing')?.bounded.toFixed(3), '2.662')
})

test('the example makes 6 requests with retry suppression while pricing is down', () => {
  const calling = withPolicy(buildGraph(example, causes), { isStamped: true })

  assert.equal(load(calling, 'web', 'pricing')?.down, 6)
})

test('M3: the load in a cycle and downstream of it is unbounded', () => {
  const plan = {
    web: { calls: { a: {} } },
    a: { calls: { b: {} } },
    b: { calls: { a: {}, c: {} } },
    c: {},
  }
  const calling = callingOf(buildGraph(buildSystem(plan)))

  for (const name of ['a', 'b', 'c']) assert.equal(load(calling, 'web', name)?.base, Infinity)
  assert.equal(load(calling, 'b', 'b')?.product, Infinity)
  assert.equal(load(calling, 'web', 'web')?.base, 1)
})

/** Generates acyclic graphs, in which each service may call any later service. */
const graphs = fc
  .record({
    count: fc.integer({ min: 2, max: 6 }),
    arrows: fc.array(fc.integer({ min: 0, max: 3 }), { minLength: 15, maxLength: 15 }),
  })
  .map(({ count, arrows }) => {
    const names = Array.from({ length: count }, (_, index) => `s${index}`)
    let next = 0
    const plan = names.map((name, index) => {
      const calls = names.slice(index + 1).flatMap((to) => {
        const retry = arrows[next++] ?? 0
        return retry === 1 || retry === 2 || retry === 3 ? [[to, { maxAttempts: retry }] as const] : []
      })
      return [name, { calls: Object.fromEntries(calls) }] as const
    })
    return buildGraph(buildSystem(Object.fromEntries(plan)))
  })

/** Computes `product` by following every path separately. */
function byPaths(graph: Graph, from: string, to: string): number {
  const calls = graph.handlers.find(({ name }) => name === from)?.calls ?? []
  return calls.reduce(
    (sum, { arrow, times }) =>
      sum + times * arrow.policy.attemptsMax * byPaths(graph, `${arrow.target}.ask`, to),
    from === to ? 1 : 0,
  )
}

test('M1: one pass in topological order gives the same result as following every path', () => {
  fc.assert(
    fc.property(graphs, (graph) => {
      const calling = callingOf(graph)
      const root = calling.handlers.findIndex(({ name }) => name === 's0.ask')

      for (const [place, found] of loadsFrom(calling, root)) {
        const { name } = at(calling.handlers, place)
        assert.equal(found.product, byPaths(graph, 's0.ask', name))
        assert.ok(found.base <= found.bounded && found.bounded <= found.product)
        assert.equal(heaviestWay(loadsFrom(calling, root), place)[0], root)
      }
    }),
    { numRuns: 200 },
  )
})

test('M1: retry budgets and retry suppression never add requests', () => {
  const changes = fc.record({
    budgetRatio: fc.option(fc.double({ min: 0, max: 3, noNaN: true }), { nil: undefined }),
    isStamped: fc.boolean(),
  })
  fc.assert(
    fc.property(graphs, changes, (graph, change) => {
      const calling = withPolicy(graph, change)
      const root = calling.handlers.findIndex(({ name }) => name === 's0.ask')

      for (const { base, product, bounded, down } of loadsFrom(calling, root).values()) {
        assert.ok(base <= bounded + 1e-9 && bounded <= product + 1e-9)
        assert.ok(base <= down && down <= product)
      }
    }),
    { numRuns: 200 },
  )
})
