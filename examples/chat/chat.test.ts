/**
 * Runs the chat scenario with a few seeds. Use `holdfast sim` to run more.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { scenario } from './chat.sim.ts'
import { chat } from './system.ts'

test('the chat invariants hold under injected faults', async () => {
  const { violations, faultsFired } = await simulate(chat, { ...scenario, seeds: 2 })

  assert.deepEqual(violations, [])
  assert.ok(Object.keys(faultsFired).length > 3, 'several kinds of fault were injected')
})
