import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Faults } from '../kernel/faults/fault.ts'
import { chooseStatementDelayUs } from './slow-statement.ts'

test('a slow statement is delayed by 20 ms to 2 s, and other statements are not delayed', () => {
  const [allowed, plan] = [['slow-statement'] as const, ['slow-statement:feed#3']]
  const faults = new Faults({ seed: 1, allowed, only: undefined, plan, onInject: () => undefined })
  faults.begin()

  const delayUs = chooseStatementDelayUs(1, faults, 'feed', { ordinal: 3 })

  assert.ok(delayUs >= 20_000 && delayUs <= 2_000_000)
  assert.equal(chooseStatementDelayUs(1, faults, 'feed', { ordinal: 4 }), 0)
})
