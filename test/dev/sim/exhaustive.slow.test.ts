/**
 * Tests exhaustive fault injection, which tries a crash at each commit or a partition before each
 * message of a small run.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openPgliteMemory } from '../../../packages/dev/src/pglite/index.ts'
import {
  simulateExhaustively,
  type ExhaustiveFaultKind,
  type SimulationResult,
} from '../../../packages/dev/src/sim/index.ts'
import type { SimulateOptions } from 'holdfast-dev/sim'
import { bank, smallSystem } from './small-system.ts'

async function runExhaustively(
  kind: ExhaustiveFaultKind,
  options: Omit<SimulateOptions, 'seeds'>,
): Promise<SimulationResult> {
  const runs = { seeds: [1], postgres: openPgliteMemory, kind, runsMax: 30 }
  return simulateExhaustively(smallSystem, { ...options, ...runs })
}

/** Retries a command without an idempotency key until it succeeds. */
const retryingScenario: Omit<SimulateOptions, 'seeds'> = {
  workload: async (world) =>
    world.concurrently(2, async () => {
      for (let tries = 0; tries < 20; tries += 1) {
        const response = await world
          .request('bank', { method: 'POST', path: '/tick', body: {}, deadline: '1s' })
          .catch(() => undefined)
        if (response?.status === 200) return
      }
    }),
  finally: {
    'each intent ticks once': async ({ sql }) =>
      Number((await sql('bank')`select ticks from meter`)[0]?.['ticks']) === 2,
  },
}

test('a crash at each commit, or a partition before each response, exposes a command without an idempotency key', async () => {
  const crashed = await runExhaustively('crash', retryingScenario)
  const partitioned = await runExhaustively('one-way-partition', retryingScenario)

  assert.ok(crashed.seeds > 2 && crashed.violations.length > 0)
  assert.ok(
    crashed.violations.every(({ plan = [] }) => plan[0]?.startsWith('crash:bank at commit#')),
  )
  assert.ok(partitioned.violations.length > 0)
  assert.ok(partitioned.violations.every(({ plan = [] }) => plan[0]?.includes('at response')))
})

test('a command with an idempotency key survives a crash at every injection point', async () => {
  const { seeds, violations, faultsFired, injectionPoints } = await runExhaustively('crash', {
    workload: async (world) =>
      world.concurrently(2, async (index) =>
        world.client(bank).deposit({ id: `d${index}`, cents: 5 }),
      ),
    finally: {
      'the bank and the audit service have the same number of deposits': async ({ sql }) => {
        const made = await sql('bank')`select id from deposit`
        const seen = await sql('audit')`select id from seen`
        return made.length === seen.length
      },
    },
  })

  assert.deepEqual(violations, [])
  assert.equal(faultsFired['crash'], seeds - 1)
  assert.equal(injectionPoints?.tried, seeds - 1)
  assert.ok(injectionPoints.all >= injectionPoints.tried)
})
