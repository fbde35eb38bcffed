import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openPgliteMemory } from '../../../pglite/index.ts'
import { system } from '../../../../../../src/services/model/system.ts'
import type { SimulateOptionsWithEngine } from '../../run/options.ts'
import type { Violation } from '../../checks/violation.ts'
import { shrinkSimplest, selectSimplestViolation } from './simpler-seed.ts'
import type { ShrinkResult } from './shrink-result.ts'

const CHECK = 'the workload does not throw'

/** Creates a workload error with `count` faults. */
function createViolation(seed: number, count: number): Violation {
  const faults = Array.from({ length: count }, (_, index) => `process-pause:orders#${index}`)
  return { seed, kind: 'workload-error', check: CHECK, detail: '', atMs: 1, faults }
}

/** Shrinks a violation of seed 1. `failing` lists the runs that fail, counting from 1. */
async function shrinkWithFailingRuns(
  failing: readonly number[],
  count: number,
  options: Partial<SimulateOptionsWithEngine> = {},
): Promise<{ readonly shrunk: ShrinkResult | undefined; readonly runs: number }> {
  let runs = 0
  const workload = async (): Promise<void> => {
    runs += 1
    if (failing.includes(runs)) throw new Error('workload failed')
  }
  const all = { postgres: openPgliteMemory, workload, ...options }
  const shrunk = await shrinkSimplest(
    system('empty', { services: [] }),
    all,
    createViolation(1, count),
  )
  return { shrunk, runs }
}

test('among violations of one check, the simplest is the one with the fewest faults', () => {
  const other = { ...createViolation(4, 1), check: 'another' }

  assert.equal(
    selectSimplestViolation([createViolation(1, 9), createViolation(2, 3), other])?.seed,
    2,
  )
  assert.equal(selectSimplestViolation([]), undefined)
})

test('violations of user-defined invariants are explained first', () => {
  const userViolation = {
    ...createViolation(5, 30),
    kind: 'finally',
    check: 'all is paid',
  } as const

  assert.equal(selectSimplestViolation([createViolation(1, 1), userViolation])?.seed, 5)
})

test('simpler-seed-fails-same-check: if no single fault is sufficient, the next seed that fails without faults is returned', async () => {
  // The first two runs have no faults and show that none of them would fire. Seeds 2 and 3 run
  // next.
  const { shrunk } = await shrinkWithFailingRuns([4, 5, 6], 100)

  assert.equal(shrunk?.seed, 3)
  assert.equal(shrunk.faults.length, 0)
})

test('extra-seeds-are-bounded: a failure that needs no fault is shrunk in its original seed', async () => {
  const { shrunk, runs } = await shrinkWithFailingRuns([1], 100)

  assert.equal(shrunk?.seed, 1)
  assert.equal(runs, 1)
})

test('extra-seeds-are-bounded: if no other seed fails, 20 seeds are tried before the search for multiple faults', async () => {
  // Two runs of seed 1 have no faults, 20 runs use other seeds, and the next run has all four
  // faults.
  const { shrunk, runs } = await shrinkWithFailingRuns([23], 4)

  assert.deepEqual([shrunk?.violation.seed, shrunk?.faults.length], [1, 4])
  assert.ok(runs > 20, String(runs))
})

test('shrunk-run-fails-same-check: a failure that cannot be reproduced has no result', async () => {
  const { shrunk } = await shrinkWithFailingRuns([], 4)

  assert.equal(shrunk, undefined)
})

test('extra-seeds-are-bounded: planned faults are shrunk without trying other seeds', async () => {
  const { shrunk, runs } = await shrinkWithFailingRuns([1], 100, {
    plan: ['process-pause:orders#1'],
  })

  assert.deepEqual([shrunk?.seed, runs], [1, 1])
})
