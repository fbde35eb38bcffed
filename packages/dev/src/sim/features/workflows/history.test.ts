/**
 * Tests that the history checks notice an engine that breaks its guarantees.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createCheckout } from '../../../../../../test/dev/sim/checkout/system.ts'
import { listDeclaredSteps } from '../../checks/workflow-steps.ts'
import { WorkflowHistory } from './history.ts'

const declared = listDeclaredSteps(createCheckout())

/** Runs rounds of concurrent steps, all of which succeed. */
function afterRounds(...rounds: readonly (readonly string[])[]): WorkflowHistory {
  const history = new WorkflowHistory()
  for (const round of rounds) {
    for (const each of declared.filter(({ step }) => round.includes(step.name)))
      history.onStart(each.step.name, each)
    for (const path of round) {
      history.onEffect(path)
      history.onCompleted(path)
    }
  }
  return history
}

test('compensating an earlier step first is reported, unless the steps were concurrent', () => {
  const problem = afterRounds(['reserve'], ['charge']).onCompensated('reserve')

  assert.equal(problem?.detail, "compensated 'reserve' before the later step 'charge'")
  assert.equal(afterRounds(['reserve', 'charge']).onCompensated('reserve'), undefined)
})

test('a call that is never compensated is reported', () => {
  const history = afterRounds(['reserve'], ['charge'])
  assert.equal(history.checkFinished(), undefined)
  history.onCompensating()
  history.onCompensated('charge')

  assert.match(history.checkFinished()?.detail ?? '', /'reserve' took effect and was not undone/)
})

test('a compensation and an effect of the pivot are reported in either order', () => {
  assert.match(afterRounds(['ship']).onCompensating()?.check ?? '', /after its pivot/)

  const history = new WorkflowHistory()
  for (const each of declared) history.onStart(each.step.name, each)
  assert.equal(history.onCompensating(), undefined)
  assert.match(history.onEffect('ship')?.check ?? '', /after its pivot/)
})
