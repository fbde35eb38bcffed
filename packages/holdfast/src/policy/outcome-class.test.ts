import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Breaker } from './circuit-breaker.ts'
import { type OutcomeClass, outcomeMeanings } from './outcome-class.ts'

const meanings = Object.entries(outcomeMeanings)

test('O1: only what did not act is repeated without a key', () => {
  for (const [name, { acted, repeat }] of meanings) {
    if (repeat === 'always') assert.equal(acted, 'no', name)
    if (repeat === 'same-effect') assert.equal(acted, 'unknown', name)
  }
})

test('O2: what happened on this side of the wire is held against nobody', () => {
  for (const name of ['local', 'cancelled', 'client'] as const) {
    assert.equal(outcomeMeanings[name].circuit, 'ignored')
    assert.notEqual(outcomeMeanings[name].endpoint, 'failure')
    assert.equal(outcomeMeanings[name].repeat, 'never')
  }
})

test('a declared no is the answer of a callee that works', () => {
  assert.equal(outcomeMeanings.refused.circuit, 'success')
  assert.equal(outcomeMeanings.refused.endpoint, 'success')
})

/** The state of a circuit after attempts that ended so, all in one moment. */
function circuitAfter(ends: readonly OutcomeClass[]): string {
  const breaker = new Breaker()
  for (const end of ends) {
    const permit = breaker.tryAcquire(0, () => 0)
    if (permit !== undefined) breaker.record(permit, outcomeMeanings[end].circuit, 0, () => 0)
  }
  return breaker.state(0)
}

test('where most are shed, a pause in which all that was under way was late opens no circuit', () => {
  const late = Array.from({ length: 64 }, () => 'ambiguous' as const)
  const shed = Array.from({ length: 200 }, () => 'shed' as const)

  assert.equal(circuitAfter([...shed, ...late]), 'closed')
  assert.equal(circuitAfter(late), 'open')
})
