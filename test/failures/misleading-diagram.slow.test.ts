/**
 * V4: the diagram shows structure but not behavior.
 *
 * The map should predict behavior and report undeclared calls. A request passes through page,
 * shelves and depot to a stock service that rejects and counts every request. The layers use either
 * `fetch` with three attempts or edges.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openPgliteMemory } from '../../packages/dev/src/pglite/index.ts'
import { buildMap, type SystemMap } from '../../packages/dev/src/map/index.ts'
import { observeSimulation } from '../../packages/dev/src/sim/index.ts'
import { buildLayers, type CallMode, NAIVE_ATTEMPTS, whileStockIsDown } from './support/layers.ts'
import { createStockStub } from './support/stock-stub.ts'

/** A typical hand-drawn architecture diagram. */
const manualDiagram = 'page > shelves > depot > stock'

/**
 * Sends one client request. Returns the map and the number of requests that reached the stock
 * service.
 */
async function observeOneRequest(
  mode: CallMode,
): Promise<{ readonly map: SystemMap; readonly requests: number }> {
  const system = buildLayers(3, mode)
  const down = createStockStub(() => 503)
  const { observation, result } = await observeSimulation(system, {
    postgres: openPgliteMemory,
    access: 'audit',
    seeds: 1,
    faults: [],
    allow: whileStockIsDown(system),
    stubs: { stock: down.stub },
    workload: async (world) => {
      await world.request('page', { method: 'POST', path: '/page/count', body: { sku: 's1' } })
    },
  })
  assert.deepEqual(result.violations, [])
  return { map: buildMap(system, { observation }), requests: down.requestCount }
}

const withRetries: CallMode = {
  deadline: '5s',
  ops: { count: { retry: { maxAttempts: NAIVE_ATTEMPTS } } },
}

test('a hand-drawn diagram does not show that three attempts per layer cause 27 requests', async () => {
  const { requests } = await observeOneRequest('naive')

  assert.equal(requests, NAIVE_ATTEMPTS ** 3)
  assert.doesNotMatch(manualDiagram, /27|attempts|ms/)
})

test('the map reports each undeclared edge as an error', async () => {
  const { map } = await observeOneRequest('naive')
  const undeclared = map.findings.filter(({ code }) => code === 'undeclared-edge')

  assert.deepEqual(
    undeclared.map(({ severity, location }) => `${severity} ${location}`).toSorted(),
    ['error depot>stock', 'error page>shelves.count', 'error shelves>depot.count'],
  )
})

test('the map predicts retry amplification, and the observed requests stay within the prediction', async () => {
  const { map, requests } = await observeOneRequest(withRetries)
  const path = map.paths.find(({ name }) => name === 'page.count')

  assert.equal(path?.amplification.product, NAIVE_ATTEMPTS ** 3)
  assert.equal(path.amplification.down, 3)
  assert.ok(requests <= path.amplification.down)
  assert.deepEqual(path.amplification.path, [
    'page.count',
    'shelves.count',
    'depot.count',
    'stock.count',
  ])
  assert.ok(
    map.findings.every(({ code }) => code !== 'undeclared-edge' && code !== 'limit-exceeded'),
  )
})

test('changing maxAttempts changes the map', () => {
  const [once, thrice] = ([1, 3] as const).map((maxAttempts) =>
    buildMap(buildLayers(3, { deadline: '5s', ops: { count: { retry: { maxAttempts } } } })),
  )

  assert.notDeepEqual(once?.paths, thrice?.paths)
  assert.deepEqual(
    [once, thrice].map((map) => map?.paths[0]?.amplification.product),
    [1, 27],
  )
})
