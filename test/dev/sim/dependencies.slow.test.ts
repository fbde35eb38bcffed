/**
 * Tests application dependencies and configuration in the simulator.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dependency, replace } from 'holdfast'
import { simulate } from 'holdfast-dev/sim'
import { configured, counter, probe } from './configured/system.ts'

test("each process gets its own override and only the scenario's environment", async () => {
  const seen: { count: number; path: string; fee: number }[] = []

  const result = await simulate(configured, {
    seeds: [1],
    faults: [],
    instances: { probe: 2 },
    modules: new URL('./configured/system.ts', import.meta.url),
    environment: { FEE: '30' },
    replacements: [replace(counter, () => ({ count: 0 }))],
    workload: (world) =>
      world.concurrently(20, async () => seen.push(await world.client(probe).look({}))),
  })

  assert.deepEqual(result.violations, [])
  const first = { count: 1, path: 'none', fee: 30 }
  assert.deepEqual(
    seen.filter(({ count }) => count === 1),
    [first, first],
  )
})

test('a missing variable is reported by name', async () => {
  const result = await simulate(configured, {
    seeds: [1],
    faults: [],
    workload: (world) => world.client(probe).look({}),
  })

  assert.match(JSON.stringify(result.violations), /FEE is not set/)
})

test('an override that matches no dependency is rejected', async () => {
  const replacements = [
    replace(
      dependency('other', () => 1),
      () => 2,
    ),
  ]

  await assert.rejects(
    simulate(configured, { replacements, workload: () => {} }),
    /no listed dependency/,
  )
})
