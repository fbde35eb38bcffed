/**
 * Tests the simulator's synchronous standby and timelines, and quorum durability on top of them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Durability } from '../../../src/core/model/executor.ts'
import { simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { byLevel, isFull } from '../../support/level.ts'
import { createVault, vault } from '../../support/vault/vault.ts'

const ITEMS = 30
const SEEDS_MAX = 25

/** Stores items during failovers. Returns what was acknowledged or passed on, but does not exist. */
async function storeItems(durability: Durability, options: Partial<SimulateOptions>) {
  const acknowledged: string[] = []
  const phantoms: string[] = []
  const timelines: number[] = []
  const result = await simulate(createVault(durability), {
    // In these seeds, a standby that has missed many commits is promoted.
    seeds: byLevel({ push: [6], full: [6, 8] }),
    faults: ['failover'],
    workload: async (world) => {
      acknowledged.length = 0
      const store = async (_: unknown, index: number): Promise<void> => {
        await world.sleep(`${index * 200 + 1}ms`)
        const { kind } = await world.client(vault).store.outcome({ id: `i${index}` })
        if (kind === 'ok') acknowledged.push(`response i${index}`)
      }
      await Promise.all(Array.from({ length: ITEMS }, store))
    },
    finally: {
      'records what is missing': async ({ sql }) => {
        const stored = new Set((await sql('vault')`select id from item`).map(({ id }) => id))
        const copies = (await sql('mirror')`select id from item`).map(({ id }) => String(id))
        phantoms.push(...[...acknowledged, ...copies].filter((id) => !stored.has(id.split(' ')[1])))
        // A retry stores a lost item again, and emits a second event for it.
        const announced = copies
          .filter((id) => id.startsWith('event'))
          .map((id) => id.split(' ')[1])
        phantoms.push(
          ...announced.filter((id, at) => announced.indexOf(id) < at).map((id) => `event ${id}`),
        )
        const [lease] = await sql('vault')`select (max(token) >> 32)::int as timeline from hf.lease`
        timelines.push(Number(lease?.['timeline']))
      },
    },
    ...options,
  })
  const violations = result.violations.map(({ check, detail }) => `${check}: ${detail}`)
  return { result, violations, phantoms, timelines }
}

test('with an asynchronous standby, responses, events and workflows report commits that are lost', async () => {
  const { phantoms } = await storeItems('server', { standby: { vault: '8s' } })

  const kinds = new Set(phantoms.map((id) => id.split(' ')[0]))
  assert.deepEqual(kinds, new Set(['response', 'event', 'workflow']))
})

test('with quorum durability, nothing reports a commit that only the primary has', async () => {
  const faults = ['failover', 'crash', 'db-connection-lost', 'sql-error', 'response-loss'] as const
  const failovers = await storeItems('quorum', {})
  const mixedFaults = await storeItems('quorum', { faults })

  assert.deepEqual([...failovers.violations, ...mixedFaults.violations], [])
  assert.deepEqual([...failovers.phantoms, ...mixedFaults.phantoms], [])
  assert.ok(
    Math.max(...mixedFaults.timelines) > 1,
    'promotion-starts-a-timeline: a promotion starts a new timeline',
  )
  const coverage = failovers.result.coverage.find(({ target }) => target === 'db:vault')
  assert.ok((coverage?.faults['failover'] ?? 0) > 0)
})

const run = (seed: number) => storeItems('quorum', { seeds: [seed], keepTrace: true })

test('missing-standby-withholds-response: commits wait for the standby, and a long outage makes writes fail fast', async () => {
  for (let seed = 5; seed <= SEEDS_MAX; seed += 1) {
    const { result } = await run(seed)
    const trace = result.trace?.join('\n') ?? ''
    if (!trace.includes('HF_DB_NO_QUORUM')) continue
    assert.match(trace, /committed locally but not replicated/)
    if (isFull) assert.equal((await run(seed)).result.traceHash, result.traceHash)
    return
  }
  assert.fail('no seed lost the quorum')
})
