import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from '../../../holdfast/src/model/index.ts'
import type { SeedResult } from './options.ts'
import { merged, summarized } from './summary.ts'

function result(seed: number): SeedResult {
  return {
    violations: [],
    simulatedMs: 100 * seed,
    events: seed,
    hash: `h${seed}`,
    faultsFired: [`loss:a>b#${seed}`, ...(seed === 3 ? ['crash:b#0'] : [])],
    faultsWithheld: [],
    places: {
      edges: ['a>b'],
      processes: ['a', 'b'],
      databases: [],
      brokered: [],
      operations: ['b.pay'],
      serviceOf: {},
    },
    operationsStruck: ['loss b.pay'],
    outcomes: { 'b.pay': { done: 2, HF_CALL_LOST: 1 } },
    reached: seed === 2 ? ['it rains'] : [],
    whyNot: seed === 2 ? {} : { 'it rains': 'dry', 'it snows': `${seed} degrees` },
    trace: undefined,
    steps: undefined,
    occasions: [],
    operations: 1,
    clients: 0,
  }
}

test('two summaries as one say what one summary of all would say, but for the hash', () => {
  const options = { sometimes: { 'it rains': () => true, 'it snows': () => true } }
  const of = (...seeds: readonly number[]) => summarized(seeds.map(result), options, 5)

  const { traceHash: _, ...both } = merged(of(1, 2), of(3))
  const { traceHash, ...all } = of(1, 2, 3)

  assert.deepEqual(both, { ...all, wallMs: 10 })
  assert.deepEqual(all.unreached, ['it snows'])
  assert.deepEqual(all.whyNot, { 'it snows': '3 degrees' })
  assert.notEqual(traceHash, '')
})

test('beside an older version, faults that would mislead are not listed as untried', () => {
  const older = system('shop', { services: [] })
  const { coverage } = summarized([result(1)], { older }, 5)

  const faults = coverage.find(({ place }) => place === 'a>b')?.faults
  assert.equal(faults?.['loss'], 1)
  assert.equal(faults['corrupted-answer'], undefined)
  assert.equal(faults['dns-flip'], undefined)
})
