/**
 * T2: a reply is seen before its question.
 *
 * The chat example keeps causal order only with the two rules in `examples/chat/messages.ts`. Users
 * chat from three sites while the links between them fail. The first test removes a rule by
 * patching the module as Node loads it (`test/injected-bugs`).
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate, type SimulationResult } from 'holdfast-dev/sim'
import { scenario } from '../../examples/chat/chat.sim.ts'
import { chat } from '../../examples/chat/system.ts'
import { searchForBug } from '../injected-bugs/main.ts'
import { assertProtected, findProtectedRun } from '../support/seeds.ts'

const isReached = ({ unreached, faultsFired }: SimulationResult): boolean =>
  unreached.length === 0 && 'partition' in faultsFired

test('showing messages on arrival shows a reply before its question', async () => {
  const { found, check } = await searchForBug('reply-before-parent', 'pglite', '--no-shrink')

  assert.ok(found)
  assert.equal(check, 'a reply is never shown before its parent')
})

test('a chat keeps causal order across partitions, and every message reaches every site', async () => {
  const result = await findProtectedRun({ recorded: 14, searchUpTo: 24, isReached }, (seeds) =>
    simulate(chat, {
      ...scenario,
      seeds,
      faults: [
        'one-way-partition',
        'partition',
        'delay',
        'request-loss',
        'clock-skew',
        'clock-jump',
      ],
    }),
  )

  assertProtected(result, ['partition'])
  assert.deepEqual(result.unreached, [], 'at least one reply had to wait for its question')
})
