/**
 * What is left of a load that fails without any fault.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openPgliteMemory } from '../../pglite/index.ts'
import { system } from '../../../../holdfast/src/model/index.ts'
import type { SimulateWith } from '../options.ts'
import { simulateEach } from '../simulate.ts'
import { shrink, type Shrunk } from './shrink.ts'

const nobody = system('nobody', { services: [] })

/** Shrinks what fails where eight clients come, and `isTrueOf` should be true of those who did. */
async function shrunkWhere(isTrueOf: (came: readonly number[]) => boolean): Promise<Shrunk> {
  const came: number[] = []
  const options: SimulateWith = {
    seeds: [1],
    postgres: openPgliteMemory,
    load: async (world) => {
      came.length = 0
      await world.many(8, async (index) => came.push(index))
    },
    settled: { 'all is well': () => isTrueOf(came) },
  }
  const [result] = await simulateEach(nobody, options)
  assert.ok(result?.violations[0])
  const shrunk = await shrink(nobody, options, result.violations[0])
  assert.ok(shrunk !== undefined)
  return shrunk
}

test('K3: a sentence that counts the clients keeps all of them', async () => {
  const { clients, passing } = await shrunkWhere((came) => came.length === 9)

  assert.deepEqual([clients, passing], [undefined, undefined])
})

test('what one client breaks is shown by him alone, beside nothing', async () => {
  const { clients, passing } = await shrunkWhere((came) => !came.includes(5))

  assert.deepEqual([clients, passing], [[5], undefined])
})

test('what several break together passes without the last of them', async () => {
  const some = await shrunkWhere((came) => !(came.includes(2) && came.includes(5)))
  const all = await shrunkWhere((came) => came.length < 8)

  assert.deepEqual(some.clients, [2, 5])
  assert.deepEqual([some.passing?.violations, all.passing?.violations], [[], []])
})

test('K4: what only takes its time is not the failure', async () => {
  let isOn = false
  const options: SimulateWith = {
    postgres: openPgliteMemory,
    load: (world) => {
      isOn = false
      void world.sleep('250s').then(() => (isOn = true))
    },
    eventually: { 'the light goes on': () => isOn },
  }
  const [check = ''] = Object.keys(options.eventually ?? {})
  const violation = { seed: 1, kind: 'eventually', check, detail: '', atMs: 1, faults: [] } as const

  assert.equal(await shrink(nobody, options, violation), undefined)
})
