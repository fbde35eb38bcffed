import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Faults } from './fault.ts'
import { slowerUs } from './slow-statement.ts'

test('a slow statement takes 20 ms to 2 s more, and no other takes any', () => {
  const [allowed, plan] = [['slow-statement'] as const, ['slow-statement:feed#3']]
  const faults = new Faults({ seed: 1, allowed, only: undefined, plan, note: () => undefined })
  faults.begin()

  const moreUs = slowerUs(1, faults, 'feed', 3)

  assert.ok(moreUs >= 20_000 && moreUs <= 2_000_000)
  assert.equal(slowerUs(1, faults, 'feed', 4), 0)
})
