import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CircuitBreaker } from './circuit-breaker.ts'
import type { OutcomeClass } from '../../core/http/status.ts'
import { OUTCOME_TRAITS } from './outcome-class.ts'

const entries = Object.entries(OUTCOME_TRAITS)

test('possible-effect-needs-idempotency: only attempts that had no effect are retried without an idempotency key', () => {
  for (const [name, { processed, retry }] of entries) {
    if (retry === 'always') assert.equal(processed, 'no', name)
    if (retry === 'if-idempotent') assert.equal(processed, 'unknown', name)
  }
})

test('caller-outcomes-never-count: outcomes caused by the caller do not count against the circuit or the endpoint', () => {
  for (const name of ['local', 'cancelled', 'client'] as const) {
    assert.equal(OUTCOME_TRAITS[name].circuit, 'ignored')
    assert.notEqual(OUTCOME_TRAITS[name].endpoint, 'failure')
    assert.equal(OUTCOME_TRAITS[name].retry, 'never')
  }
})

test('a declared business error counts as a healthy response', () => {
  assert.equal(OUTCOME_TRAITS.refused.circuit, 'success')
  assert.equal(OUTCOME_TRAITS.refused.endpoint, 'success')
})

/** Returns the state of a circuit after these outcomes, all recorded at the same time. */
function circuitAfter(outcomes: readonly OutcomeClass[]): string {
  const breaker = new CircuitBreaker()
  for (const outcome of outcomes) {
    const permit = breaker.tryAcquire(0, () => 0)
    if (permit !== undefined) breaker.record(permit, OUTCOME_TRAITS[outcome].circuit, 0, () => 0)
  }
  return breaker.state(0)
}

test('while most calls are shed, a stall that times out all calls in flight does not open the circuit', () => {
  const late = Array.from({ length: 64 }, () => 'ambiguous' as const)
  const shed = Array.from({ length: 200 }, () => 'shed' as const)

  assert.equal(circuitAfter([...shed, ...late]), 'closed')
  assert.equal(circuitAfter(late), 'open')
})
