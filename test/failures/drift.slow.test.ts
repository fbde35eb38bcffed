/**
 * C7: two services disagree, and it goes unnoticed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { isLost, listRepairs, lossScenario } from '../support/reconciliation/scenario.ts'
import { createMirror } from '../support/reconciliation/system.ts'

test('without reconciliation, the items that a faulty subscriber dropped stay missing, and no error is reported', async () => {
  const errors: unknown[] = []
  const { violations } = await simulate(createMirror({ drops: isLost, isReconciled: false }), {
    ...lossScenario,
    seeds: 1,
    faults: [],
    onTelemetry: (event) => void (event.type === 'error' && errors.push(event)),
  })

  assert.deepEqual(
    violations.map(({ check }) => check),
    ['the copy agrees with the source'],
  )
  assert.deepEqual(errors, [])
})

test('with reconciliation, exactly those items are repaired', async () => {
  const { violations } = await simulate(createMirror({ drops: isLost }), {
    ...lossScenario,
    seeds: 1,
    faults: [],
    finally: {
      'the dropped items are repaired': async (context) =>
        assert.deepEqual(await listRepairs(context), ['lost1', 'lost2']),
    },
  })

  assert.deepEqual(violations, [])
})
