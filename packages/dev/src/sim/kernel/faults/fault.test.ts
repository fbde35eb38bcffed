import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Faults } from './fault.ts'

test('injection points of a rare kind are recorded even when another kind exceeds its limit', () => {
  const faults = new Faults({ seed: 1, allowed: [], only: undefined, plan: [], onInject: () => {} })
  faults.begin()

  for (let ordinal = 0; ordinal < 20_000; ordinal += 1) faults.maybeInject('delay', 'a>b', ordinal)
  faults.maybeInject('crash', 'b at commit', 7)

  assert.ok(faults.injectionPoints.includes('crash:b at commit#7'))
  assert.ok(faults.injectionPoints.length < 20_000)
})
