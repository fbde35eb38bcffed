/**
 * T3: two replicas change one record while partitioned.
 *
 * Users at the three sites of the chat example edit one message while the links between the sites
 * fail. The first test makes a site keep one version, by patching the module as Node loads it
 * (`test/injected-bugs`).
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate, type SimulationResult } from 'holdfast-dev/sim'
import { concurrentEdits } from '../../examples/chat/concurrent-edits.ts'
import { chat } from '../../examples/chat/system.ts'
import { searchForBug } from '../injected-bugs/main.ts'
import { assertProtected, findProtectedRun } from '../support/seeds.ts'

const isReached = ({ unreached, faultsFired }: SimulationResult): boolean =>
  unreached.length === 0 && 'partition' in faultsFired

test('keeping one version of a message loses an acknowledged edit', async () => {
  const { found, check } = await searchForBug(
    'one-edit-wins',
    'pglite',
    '--no-shrink',
    '--first-seed=5',
  )

  assert.ok(found)
  assert.equal(check, 'every site shows exactly the edits that no later edit replaced')
})

test('edits on both sides of a partition are all kept, and the sites converge', async () => {
  const result = await findProtectedRun({ recorded: 4, searchUpTo: 8, isReached }, (seeds) =>
    simulate(chat, {
      ...concurrentEdits,
      seeds,
      faults: ['partition', 'one-way-partition', 'duplicate', 'clock-skew'],
    }),
  )

  assertProtected(result, ['partition'])
  assert.deepEqual(result.unreached, [], 'at least two edits were concurrent')
})
