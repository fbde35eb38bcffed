/**
 * Tests for retry amplification, with expected values computed by hand.
 *
 * Three layers of three attempts give 3 · 3 · 3 requests. In the example, web calls orders, which
 * calls inventory twice, which calls pricing, all with three attempts. That gives 3 · 2 · 3 · 3 =
 * 54 requests, 2 · 1.1³ = 2.662 with a 10% retry budget, and 2 · 3 = 6 with retry suppression.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { chain, buildSystem } from '../../../../../test/support/map-systems.ts'
import { findHeaviestPath, type Load, computeLoads } from './amplification.ts'
import { at } from '../lookup.ts'
import { type CallGraph, buildCallGraph } from './call-graph.ts'
import { type Causes, type Graph, buildGraph } from '../graph.ts'
import type { EdgePolicySummary } from '../edge-policy.ts'
import { buildMap } from '../system-map.ts'

function withPolicy(graph: Graph, change: Partial<EdgePolicySummary>): CallGraph {
  const handlers = graph.handlers.map((handler) => ({
    ...handler,
    calls: handler.calls.map(({ edge, times }) => ({
      times,
      edge: { ...edge, policy: { ...edge.policy, ...change } },
    })),
  }))
  return buildCallGraph({ ...graph, handlers })
}

function load(callGraph: CallGraph, from: string, to: string): Load | undefined {
  const index = (name: string): number =>
    callGraph.handlers.findIndex((each) => each.name === `${name}.get`)
  return computeLoads(callGraph, index(from)).get(index(to))
}

const example = buildSystem(chain(['web', 'orders', 'inventory', 'pricing'], { maxAttempts: 3 }))
const causes: Causes = { 'orders.get': { calls: { 'orders>inventory.get': 2 } } }

test('three layers of three attempts turn one request into 27, or 1.33 with retry budgets, or 3 with retry suppression', () => {
  const map = buildMap(buildSystem(chain(['web', 'a', 'b', 'c'], { maxAttempts: 3 })))
  const path = map.paths.find(({ name }) => name === 'web.get')

  assert.equal(path?.amplification.product, 27)
  assert.equal(path?.amplification.bounded.toFixed(3), '1.331')
  assert.equal(path?.amplification.down, 3)
  assert.deepEqual(path?.amplification.path, ['web.get', 'a.get', 'b.get', 'c.get'])
  assert.equal(path?.depth.calls, 3)
})

test('the example makes 54 requests without protection', () => {
  const naive = { budgetRatio: undefined, suppressesRetries: false }
  const found = load(withPolicy(buildGraph(example, causes), naive), 'web', 'pricing')

  assert.deepEqual([found?.base, found?.product, found?.bounded, found?.down], [2, 54, 54, 54])
})

test('the example makes 2.66 requests with a 10% retry budget on each edge', () => {
  const callGraph = withPolicy(buildGraph(example, causes), { budgetRatio: 0.1 })

  assert.equal(load(callGraph, 'web', 'pricing')?.bounded.toFixed(3), '2.662')
})

test('the example makes 6 requests with retry suppression while pricing is down', () => {
  const callGraph = withPolicy(buildGraph(example, causes), { suppressesRetries: true })

  assert.equal(load(callGraph, 'web', 'pricing')?.down, 6)
})

test('cycles-amplify-without-bound: the load in a cycle and downstream of it is unbounded', () => {
  const plan = {
    web: { calls: { a: {} } },
    a: { calls: { b: {} } },
    b: { calls: { a: {}, c: {} } },
    c: {},
  }
  const callGraph = buildCallGraph(buildGraph(buildSystem(plan)))

  for (const name of ['a', 'b', 'c']) assert.equal(load(callGraph, 'web', name)?.base, Infinity)
  assert.equal(load(callGraph, 'b', 'b')?.product, Infinity)
  assert.equal(load(callGraph, 'web', 'web')?.base, 1)
})

/** Generates acyclic graphs, in which each service may call any later service. */
const graphs = fc
  .record({
    count: fc.integer({ min: 2, max: 6 }),
    edges: fc.array(fc.integer({ min: 0, max: 3 }), { minLength: 15, maxLength: 15 }),
  })
  .map(({ count, edges }) => {
    const names = Array.from({ length: count }, (_, index) => `s${index}`)
    let next = 0
    const plan = names.map((name, index) => {
      const calls = names.slice(index + 1).flatMap((to) => {
        const retry = edges[next++] ?? 0
        return retry === 1 || retry === 2 || retry === 3
          ? [[to, { maxAttempts: retry }] as const]
          : []
      })
      return [name, { calls: Object.fromEntries(calls) }] as const
    })
    return buildGraph(buildSystem(Object.fromEntries(plan)))
  })

/** Computes `product` by following every path separately. */
function productOverPaths(graph: Graph, from: string, to: string): number {
  const calls = graph.handlers.find(({ name }) => name === from)?.calls ?? []
  return calls.reduce(
    (sum, { edge, times }) =>
      sum + times * edge.policy.attemptsMax * productOverPaths(graph, `${edge.target}.get`, to),
    from === to ? 1 : 0,
  )
}

test('product-is-the-upper-bound: one pass in topological order gives the same result as following every path', async () => {
  await fc.assert(
    fc.property(graphs, (graph) => {
      const callGraph = buildCallGraph(graph)
      const root = callGraph.handlers.findIndex(({ name }) => name === 's0.get')

      for (const [index, found] of computeLoads(callGraph, root)) {
        const { name } = at(callGraph.handlers, index)
        assert.equal(found.product, productOverPaths(graph, 's0.get', name))
        assert.ok(found.base <= found.bounded && found.bounded <= found.product)
        assert.equal(findHeaviestPath(computeLoads(callGraph, root), index)[0], root)
      }
    }),
    { numRuns: 200 },
  )
})

test('product-is-the-upper-bound: retry budgets and retry suppression never add requests', async () => {
  const changes = fc.record({
    budgetRatio: fc.option(fc.double({ min: 0, max: 3, noNaN: true }), { nil: undefined }),
    suppressesRetries: fc.boolean(),
  })
  await fc.assert(
    fc.property(graphs, changes, (graph, change) => {
      const callGraph = withPolicy(graph, change)
      const root = callGraph.handlers.findIndex(({ name }) => name === 's0.get')

      for (const { base, product, bounded, down } of computeLoads(callGraph, root).values()) {
        assert.ok(base <= bounded + 1e-9 && bounded <= product + 1e-9)
        assert.ok(base <= down && down <= product)
      }
    }),
    { numRuns: 200 },
  )
})
