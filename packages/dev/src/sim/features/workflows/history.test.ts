/**
 * Tests that the history checks notice an engine that breaks its guarantees.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { learnStep, type WorkflowEvent } from './cases.ts'
import { WorkflowHistory } from './history.ts'

const STEPS: Readonly<Record<string, Partial<WorkflowEvent>>> = {
  reserve: { kind: 'call', compensation: 'partner.release' },
  charge: { kind: 'call', compensation: 'partner.refund' },
  points: { kind: 'transaction' },
  ship: { kind: 'call', isPivot: true },
}

function start(history: WorkflowHistory, step: string): void {
  const run = { type: 'workflow', service: 'shop', workflow: 'checkout', id: 'o1' } as const
  const event = { ...run, change: 'step-started', step, detail: '', traceId: '' } as const
  const options = { systems: [], allowed: [], neverRefused: [], refusals: new Map() }
  history.onStart(step, learnStep({ ...event, ...STEPS[step] }, undefined, options))
}

/** Runs rounds of concurrent steps, all of which succeed. */
function afterRounds(...rounds: readonly (readonly string[])[]): WorkflowHistory {
  const history = new WorkflowHistory()
  for (const round of rounds) {
    for (const name of round) start(history, name)
    for (const name of round) {
      history.onEffect(name)
      history.onCompleted(name)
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
  start(history, 'ship')
  assert.equal(history.onCompensating(), undefined)
  assert.match(history.onEffect('ship')?.check ?? '', /after its pivot/)
})

test('a transaction that commits twice is reported', () => {
  assert.match(afterRounds(['points']).onCompleted('points')?.detail ?? '', /'points' twice/)
})

test('a call that changes its key is reported, but its compensation may have another', () => {
  const history = afterRounds(['charge'])

  assert.equal(history.onSent('charge', 'partner.charge', 'a'), undefined)
  assert.equal(history.onSent('charge', 'partner.refund', 'b'), undefined)
  assert.equal(history.onSent('charge', 'partner.charge', 'a'), undefined)
  assert.match(history.onSent('charge', 'partner.charge', 'b')?.check ?? '', /same idempotency key/)
})
