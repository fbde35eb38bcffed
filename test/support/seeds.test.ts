import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Violation } from 'holdfast-dev/sim'
import { byLevel } from './level.ts'
import { assertProtected, findFailure, findProtectedRun } from './seeds.ts'

const SEARCH = { recorded: 3, searchUpTo: 5 }

/** A simulation in which one seed has a violation. */
function failingAt(failing: number, kind: Violation['kind'] = 'finally') {
  const tried: number[] = []
  const run = async (seeds: readonly number[]) => {
    tried.push(...seeds)
    const violations = seeds
      .filter((seed) => seed === failing)
      .map((seed): Violation => ({ seed, kind, check: 'a', detail: '', atMs: 0, faults: [] }))
    return { violations }
  }
  return { tried, run }
}

test('a push runs only the recorded seed, and a full run searches', async () => {
  const { tried, run } = failingAt(3)

  await findFailure(SEARCH, run)

  assert.deepEqual(tried, byLevel({ push: [3], full: [1, 2, 3, 4, 5] }))
})

test('if the recorded seed no longer fails, a push finds a new one and prints it', async (t) => {
  const log = t.mock.method(console, 'log', () => {})

  const { violations } = await findFailure(SEARCH, failingAt(4).run)

  assert.equal(violations[0]?.seed, 4)
  assert.match(
    log.mock.calls.flatMap((call) => call.arguments).join(),
    byLevel({ push: /Record seed 4 in .*seeds\.test\.ts:\d+/, full: /^$/ }),
  )
})

test('a search fails if no seed fails, or if an operation merely had no result', async () => {
  await assert.rejects(findFailure(SEARCH, failingAt(6).run), /Neither seed 3/)
  await assert.rejects(findFailure(SEARCH, failingAt(3, 'no-result').run), /Neither seed 3/)
})

test('the search for a protected run does not pass over a violation', async () => {
  const { tried, run } = failingAt(3)
  const isReached = () => tried.includes(5)

  await assert.rejects(findProtectedRun({ ...SEARCH, isReached }, run), { expected: [] })
})

test('a run is not protected unless each of its faults fired', () => {
  const result = { violations: [], faultsFired: { crash: 1 } }

  assertProtected(result, ['crash'])
  assert.throws(() => assertProtected(result, ['crash', 'partition']), /other seeds: partition\./)
})
