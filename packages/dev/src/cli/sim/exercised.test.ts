import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SimulationResult } from '../../sim/index.ts'
import { formatExercised } from './exercised.ts'

test('the summary of a generated workload says what its attacks cannot find', () => {
  const exercised = { operations: { pay: 1 }, attacks: { pay: 1 } }
  // The summary reads no other field.
  const result = { exercised, outcomes: {}, workflows: [], violations: [], writes: 1 } as unknown

  const summary = formatExercised(result as SimulationResult, { isComplete: false }).join('\n')

  assert.match(summary, /outages last 120 s and delays up to 2\.5 s, so a reservation or a lease/)
  assert.match(summary, /timestamps and random-looking values are not compared/)
})
