import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runThroughCrashes } from './crashes.ts'

test('10,000 commands and their work take effect once through 40 crashes and a rebalance', async () => {
  const damage = await runThroughCrashes({ commands: 10_000, crashes: 40 })

  assert.deepEqual(damage, { repeated: 0, missing: 0, early: 0 })
})
