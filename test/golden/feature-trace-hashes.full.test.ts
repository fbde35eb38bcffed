/**
 * Golden test for the features, like `trace-hashes.full.test.ts`. A change that only moves code, or attaches a feature in
 * another way, must not change any hash.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { loadTarget } from '../../packages/dev/src/cli/sim/load-target.ts'
import { bankScenario, shardedBank } from '../dev/sim/sharded/system.ts'

/** Between them, these systems use every feature. */
const SYSTEMS = {
  'workflows, schedules, leaders, reconciliation and replicas': () => loadTarget('examples/market'),
  'streams and projections': () => loadTarget('examples/bank'),
  'shard moves': async () => ({
    system: shardedBank,
    scenario: { ...bankScenario({ accounts: 1, deposits: 2 }), faults: ['shard-move'] as const },
  }),
}

test('simulations of the features produce the recorded trace hashes', async () => {
  let actual = ''
  for (const [name, load] of Object.entries(SYSTEMS)) {
    const { system, scenario } = await load()
    const { traceHash, events } = await simulate(system, { ...scenario, seeds: [1] })
    actual += `${name}: ${events} events, ${traceHash}\n`
  }

  assert.equal(
    actual,
    readFileSync(new URL('./feature-trace-hashes.txt', import.meta.url), 'utf8'),
    `The simulation traces have changed. If this is intended, write these lines to test/golden/feature-trace-hashes.txt:\n${actual}`,
  )
})
