import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openPgliteMemory } from '../../pglite/index.ts'
import { system } from '../../../../holdfast/src/model/index.ts'
import type { SimulateWith, Violation } from '../options.ts'
import { shrinkSimplest, simplest } from './simpler-seed.ts'
import type { Shrunk } from './shrink.ts'

const CHECK = 'the load ends without an error of its own'

/** A violation of the load with so many faults. */
function violationOf(seed: number, count: number): Violation {
  const faults = Array.from({ length: count }, (_, index) => `pause:orders#${index}`)
  return { seed, kind: 'load', check: CHECK, detail: '', atMs: 1, faults }
}

/** Shrinks a violation of seed 1 where the runs with these numbers fail. */
async function shrunkWhere(
  failing: readonly number[],
  count: number,
  options: Partial<SimulateWith> = {},
): Promise<{ readonly shrunk: Shrunk | undefined; readonly runs: number }> {
  let runs = 0
  const load = async (): Promise<void> => {
    runs += 1
    if (failing.includes(runs)) throw new Error('nobody caught this')
  }
  const all = { postgres: openPgliteMemory, load, ...options }
  const shrunk = await shrinkSimplest(system('empty', { services: [] }), all, violationOf(1, count))
  return { shrunk, runs }
}

test('of several violations of one check the one with the fewest faults is the simplest', () => {
  const other = { ...violationOf(4, 1), check: 'another' }

  assert.equal(simplest([violationOf(1, 9), violationOf(2, 3), other])?.seed, 2)
  assert.equal(simplest([]), undefined)
})

test('what the user said himself is explained first', () => {
  const own = { ...violationOf(5, 30), kind: 'settled', check: 'all is paid' } as const

  assert.equal(simplest([violationOf(1, 1), own])?.seed, 5)
})

test('W1: where no fault is enough alone, the next seed that fails with none is given', async () => {
  // The first two runs have no fault, and show that none of these would fire; then come the seeds 2 and 3.
  const { shrunk } = await shrunkWhere([4, 5, 6], 100)

  assert.equal(shrunk?.seed, 3)
  assert.equal(shrunk.faults.length, 0)
})

test('W2: what fails without any fault is shrunk where it was found', async () => {
  const { shrunk, runs } = await shrunkWhere([1], 100)

  assert.equal(shrunk?.seed, 1)
  assert.equal(runs, 1)
})

test('W2: where no other seed fails, twenty are tried, and then what needs several faults', async () => {
  // Two runs of seed 1 have no fault, twenty are of other seeds, and the next has all four.
  const { shrunk, runs } = await shrunkWhere([23], 4)

  assert.deepEqual([shrunk?.violation.seed, shrunk?.faults.length], [1, 4])
  assert.ok(runs > 20, String(runs))
})

test('K1: what does not fail again is not explained', async () => {
  const { shrunk } = await shrunkWhere([], 4)

  assert.equal(shrunk, undefined)
})

test('W2: faults that were planned are shrunk at once', async () => {
  const { shrunk, runs } = await shrunkWhere([1], 100, { plan: ['pause:orders#1'] })

  assert.deepEqual([shrunk?.seed, runs], [1, 1])
})
