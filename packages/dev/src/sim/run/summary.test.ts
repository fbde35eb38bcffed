import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from '../../../../../src/services/model/system.ts'
import type { SeedResult } from './results.ts'
import { mergeSummaries, summarize } from './summary.ts'

function createResult(seed: number): SeedResult {
  return {
    violations: [],
    unconfirmed: [],
    engineLimits: [],
    writes: 0,
    simulatedMs: 100 * seed,
    events: seed,
    hash: `h${seed}`,
    faultsFired: [`request-loss:a>b#${seed}`, ...(seed === 3 ? ['crash:b#0'] : [])],
    faultsSuppressed: [],
    faultTargets: {
      edges: ['a>b'],
      processes: ['a', 'b'],
      databases: [],
      brokered: [],
      operations: ['b.pay'],
      serviceOf: {},
    },
    operationsFaulted: ['request-loss b.pay'],
    outcomes: { 'b.pay': { ok: 2, HF_CONNECTION_LOST: 1 } },
    reached: seed === 2 ? ['it rains'] : [],
    unreachedReasons: seed === 2 ? {} : { 'it rains': 'dry', 'it snows': `${seed} degrees` },
    trace: undefined,
    steps: undefined,
    injectionPoints: [],
    operations: 1,
    workflows: [],
    jobs: [],
    clients: 0,
  }
}

test('merging two summaries equals summarizing all seeds, except for the hash', () => {
  const options = { sometimes: { 'it rains': () => true, 'it snows': () => true } }
  const summarizeSeeds = (...seeds: readonly number[]) =>
    summarize(seeds.map(createResult), options, 5)

  const { traceHash: _, ...both } = mergeSummaries(summarizeSeeds(1, 2), summarizeSeeds(3))
  const { traceHash, ...all } = summarizeSeeds(1, 2, 3)

  assert.deepEqual(both, { ...all, wallMs: 10 })
  assert.deepEqual(all.unreached, ['it snows'])
  assert.deepEqual(all.unreachedReasons, { 'it snows': '3 degrees' })
  assert.notEqual(traceHash, '')
})

test('with a previous version, disabled faults are not listed as uncovered', () => {
  const previousVersion = system('shop', { services: [] })
  const { coverage } = summarize([createResult(1)], { previousVersion }, 5)

  const faults = coverage.find(({ target }) => target === 'a>b')?.faults
  assert.equal(faults?.['request-loss'], 1)
  assert.equal(faults['response-corruption'], undefined)
  assert.equal(faults['dns-misroute'], undefined)
})
