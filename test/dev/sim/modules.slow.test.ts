/**
 * Tests the isolation of module-level state between simulated processes.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { loadTarget } from '../../../packages/dev/src/cli/sim/load-target.ts'
import { counter, counting } from './counter/system.ts'

async function collectCounts(options: {
  readonly modules?: URL | 'shared'
}): Promise<readonly number[]> {
  const counts: number[] = []
  await simulate(counting, {
    ...options,
    seeds: 2,
    faults: [],
    instances: { counter: 2 },
    workload: async (w) => {
      const { count } = w.client(counter)
      for (const _ of [1, 2, 3, 4]) counts.push((await count({})).count)
    },
  })
  return counts
}

test('with isolated modules, each process has its own fresh module state', async () => {
  const modules = new URL('counter/system.ts', import.meta.url)

  const counts = await collectCounts({ modules })

  assert.equal(
    counts.filter((count) => count === 1).length,
    4,
    `two in each seed: ${counts.join(' ')}`,
  )
})

test('without isolation, module state is shared between processes and carries over between seeds', async () => {
  assert.deepEqual(await collectCounts({}), [1, 2, 3, 4, 5, 6, 7, 8])
})

test('the CLI isolates modules, even if they appear to hold no state, unless the scenario opts out', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-modules-'))
  t.after(async () => rm(folder, { recursive: true }))
  const source = new URL('counter/system.ts', import.meta.url)
  await writeFile(join(folder, 'system.mjs'), `export * from '${source.href}'`)
  const countsWith = async (name: string, options: string): Promise<readonly number[]> => {
    const file = join(folder, `${name}.sim.mjs`)
    await writeFile(file, `export const scenario = { workload: async () => {}, ${options} }`)
    const { scenario } = await loadTarget(file)
    return collectCounts(scenario.modules === undefined ? {} : { modules: scenario.modules })
  }

  const isolated = await countsWith('isolated', '')
  const shared = await countsWith('shared', "modules: 'shared'")

  assert.equal(isolated.filter((count) => count === 1).length, 4)
  assert.equal(new Set(shared).size, 8)
})

test('an unsupported value of modules is rejected', async () => {
  await assert.rejects(
    // @ts-expect-error -- JavaScript scenarios are not type-checked.
    collectCounts({ modules: false }),
    /modules must be a URL or 'shared'; got false/,
  )
})

test('programs-get-their-own-modules: CommonJS modules and packages belong to one process, even if they are loaded lazily', async () => {
  const lazy = { entry: new URL('programs/lazy.cjs', import.meta.url) }
  const seen: unknown[] = []

  await simulate(system('plain', { services: [] }), {
    programs: { one: lazy, two: lazy },
    seeds: 2,
    faults: [],
    workload: async (w) => {
      for (const name of ['one', 'two', 'one']) {
        seen.push((await w.request(name, { path: '/' })).json())
      }
    },
  })

  const [first, second] = [1, 2].map((count) => ({ isSame: true, users: 1, count }))
  assert.deepEqual(seen, [first, first, second, first, first, second])
})

test('every process that imports a CommonJS package gets its own copy', async () => {
  const program = { entry: new URL('programs/express-counter.ts', import.meta.url) }
  const seen: unknown[] = []

  const { violations } = await simulate(system('plain', { services: [] }), {
    programs: { one: program, two: program },
    seeds: 2,
    faults: [],
    workload: async (w) => {
      for (const name of ['one', 'two']) seen.push((await w.request(name, { path: '/' })).json())
    },
  })

  assert.deepEqual([violations, seen], [[], [1, 1, 1, 1]])
})
