/**
 * Tests for shrinking a workload that fails without any fault.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openPgliteMemory } from '../../../pglite/index.ts'
import { system } from '../../../../../../src/services/model/system.ts'
import type { SimulateOptionsWithEngine } from '../../run/options.ts'
import { simulateEach } from '../../run/simulate.ts'
import type { ShrinkResult } from './shrink-result.ts'
import { shrink } from './shrink.ts'

const emptySystem = system('empty', { services: [] })

/** Shrinks a run with eight clients. `check` receives the indexes of the clients that ran. */
async function shrinkWithCheck(check: (ran: readonly number[]) => boolean): Promise<ShrinkResult> {
  const ran: number[] = []
  const options: SimulateOptionsWithEngine = {
    seeds: [1],
    postgres: openPgliteMemory,
    workload: async (world) => {
      ran.length = 0
      await world.concurrently(8, async (index) => ran.push(index))
    },
    finally: { 'all is well': () => check(ran) },
  }
  const [result] = await simulateEach(emptySystem, options)
  assert.ok(result?.violations[0])
  const shrunk = await shrink(emptySystem, options, result.violations[0])
  assert.ok(shrunk !== undefined)
  return shrunk
}

test('reduced-workload-passes-without-faults: an invariant that counts the clients keeps all of them', async () => {
  const { clients, passing } = await shrinkWithCheck((ran) => ran.length === 9)

  assert.deepEqual([clients, passing], [undefined, undefined])
})

test('a failure caused by one client shrinks to that client, with no passing run to compare', async () => {
  const { clients, passing } = await shrinkWithCheck((ran) => !ran.includes(5))

  assert.deepEqual([clients, passing], [[5], undefined])
})

test('a failure caused by several clients passes without the last of them', async () => {
  const some = await shrinkWithCheck((ran) => !(ran.includes(2) && ran.includes(5)))
  const all = await shrinkWithCheck((ran) => ran.length < 8)

  assert.deepEqual(some.clients, [2, 5])
  assert.deepEqual(
    [some.passing?.without, all.passing?.without],
    ['the last client', 'the last client'],
  )
})

test('shortened-timeout-proves-nothing: a condition that is only slow to become true is not a failure', async () => {
  let isOn = false
  const options: SimulateOptionsWithEngine = {
    postgres: openPgliteMemory,
    workload: (world) => {
      isOn = false
      void world.sleep('250s').then(() => (isOn = true))
    },
    eventually: { 'the light goes on': () => isOn },
  }
  const [check = ''] = Object.keys(options.eventually ?? {})
  const violation = { seed: 1, kind: 'eventually', check, detail: '', atMs: 1, faults: [] } as const

  assert.equal(await shrink(emptySystem, options, violation), undefined)
})
