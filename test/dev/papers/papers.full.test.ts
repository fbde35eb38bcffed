/**
 * Tests that Holdfast's policies match or improve on the results of each published experiment.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { papers } from './all.ts'
import { formatRange, isAccepted, formatNumber, SEEDS } from './paper.ts'

for (const { id, title, run } of papers) {
  test(`${id}: ${title}: every result is within its accepted range`, () => {
    for (const line of run(SEEDS))
      assert.ok(
        isAccepted(line),
        `${line.what}: got ${formatNumber(line.ours)}, expected ${formatRange(line)}`,
      )
  })
}
