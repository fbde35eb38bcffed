import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Faults } from './fault.ts'

test('with a plan the occasions of a rare kind are kept, however many there are of the others', () => {
  const faults = new Faults({ seed: 1, allowed: [], only: undefined, plan: [], note: () => {} })
  faults.begin()

  for (let ordinal = 0; ordinal < 20_000; ordinal += 1) faults.fires('delay', 'a>b', ordinal)
  faults.fires('crash', 'b at commit', 7)

  assert.ok(faults.occasions.includes('crash:b at commit#7'))
  assert.ok(faults.occasions.length < 20_000)
})
