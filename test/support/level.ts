/**
 * The level of a test run. A push checks every guarantee once, and a release repeats and searches. See "The two
 * levels" in docs/contributing/tests.md.
 */
import assert from 'node:assert/strict'

const LEVEL = process.env['TEST_LEVEL'] ?? 'push'
assert.ok(LEVEL === 'push' || LEVEL === 'full', `TEST_LEVEL must be push or full, not '${LEVEL}'.`)

/** True with `--full`. A test that runs only then must repeat a check that a push makes too. */
export const isFull: boolean = LEVEL === 'full'

/** Chooses a test's size, such as its seeds, kills, rows or variants. */
export function byLevel<Push, Full = Push>(sizes: {
  readonly push: Push
  readonly full: Full
}): Push | Full {
  return isFull ? sizes.full : sizes.push
}
