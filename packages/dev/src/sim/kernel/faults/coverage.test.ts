import assert from 'node:assert/strict'
import { test } from 'node:test'
import { computeCoverage, parseFaultTargets } from './coverage.ts'

test('a fault is attributed to the edge, process or database that it affected', () => {
  assert.deepEqual(parseFaultTargets('response-loss:orders>payments#4'), ['orders>payments'])
  assert.deepEqual(parseFaultTargets('partition:a|b#0'), ['a>b', 'b>a'])
  assert.deepEqual(parseFaultTargets('crash:orders at commit#7'), ['orders'])
  assert.deepEqual(parseFaultTargets('process-pause:orders>payments sending#7'), ['orders'])
  assert.deepEqual(parseFaultTargets('db-connection-lost:after bank#1'), ['db:bank'])
  assert.deepEqual(parseFaultTargets('clock-skew:db:bank'), ['db:bank'])
})

test('every-fault-target-is-listed: a fault that was never injected into a target has a count of zero', () => {
  const coverage = computeCoverage({
    fired: ['request-loss:a>b#0', 'request-loss:a>b#1'],
    edges: ['a>b', 'b>a'],
    processes: ['a'],
    databases: [],
    standbys: [],
    replicas: [],
    brokered: [],
    operations: ['b.pay', 'b<a.paid'],
    serviceOf: {},
    operationsFaulted: ['request-loss b.pay'],
    allowed: ['request-loss', 'crash'],
  })

  assert.deepEqual(coverage, [
    { target: 'b.pay', faults: { 'request-loss': 1 } },
    { target: 'b<a.paid', faults: { 'request-loss': 0 } },
    { target: 'a>b', faults: { 'request-loss': 2 } },
    { target: 'b>a', faults: { 'request-loss': 0 } },
    { target: 'a', faults: { crash: 0 } },
  ])
})

test('link-faults-count-per-edge: a fault between two instances counts for the edge between their services', () => {
  const coverage = computeCoverage({
    fired: ['request-loss:a-1>b-2#0', 'partition:a-2|b-1#0', 'crash:b-2#0'],
    edges: ['a>b'],
    processes: ['a-1', 'a-2', 'b-1', 'b-2'],
    databases: [],
    standbys: [],
    replicas: [],
    brokered: [],
    operations: [],
    serviceOf: { 'a-1': 'a', 'a-2': 'a', 'b-1': 'b', 'b-2': 'b' },
    operationsFaulted: [],
    allowed: ['request-loss', 'crash', 'partition'],
  })

  assert.deepEqual(coverage[0], { target: 'a>b', faults: { 'request-loss': 1, partition: 1 } })
  assert.deepEqual(coverage.at(-1), { target: 'b-2', faults: { crash: 1 } })
})
