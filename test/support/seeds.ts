/** Scales the seed searches of tests. See "The two levels" in CONTRIBUTING.md. */
import assert from 'node:assert/strict'

const MULTIPLIER = Number(process.env['TEST_SEED_MULTIPLIER'] ?? 0.25)
assert.ok(MULTIPLIER > 0, 'TEST_SEED_MULTIPLIER must be a positive number')

/** The number of seeds to run, for a search that tries `full` seeds in `.ci/run --full`. */
export function scaleSeeds(full: number): number {
  return Math.ceil(full * MULTIPLIER)
}
