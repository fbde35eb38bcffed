/**
 * T2: a reply is seen before its question.
 *
 * The chat example keeps causal order only with the two rules in `examples/chat/messages.ts`. Users
 * chat from three sites while the links between them fail. The first test removes a rule by
 * patching the module as Node loads it (`test/injected-bugs`).
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { scenario } from '../../examples/chat/chat.sim.ts'
import { chat } from '../../examples/chat/system.ts'
import { searchForBug } from '../injected-bugs/main.ts'

test('showing messages on arrival shows a reply before its question', async () => {
  const { found, check } = await searchForBug('reply-before-parent')

  assert.ok(found)
  assert.equal(check, 'a reply is never shown before its parent')
})

test('a chat keeps causal order across partitions, and every message reaches every site', async () => {
  const { violations, unreached, faultsFired } = await simulate(chat, {
    ...scenario,
    // With the last of these seeds, a reply arrives before its question.
    seeds: [8, 9, 10, 11, 12, 13],
    faults: ['one-way-partition', 'partition', 'delay', 'request-loss', 'clock-skew', 'clock-jump'],
  })

  assert.deepEqual(violations, [])
  assert.deepEqual(unreached, [], 'at least one reply had to wait for its question')
  assert.ok((faultsFired['partition'] ?? 0) > 0)
})
