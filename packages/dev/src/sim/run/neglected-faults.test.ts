/**
 * Tests the choice of faults for neglected places.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chooseNeglectedFaults } from './neglected-faults.ts'

const at = (place: string, length: number): string[] =>
  Array.from({ length }, (_, ordinal) => `${place}#${ordinal}`)

test('places without faults come first, and busy places and excluded kinds get none', () => {
  const points = [
    'response-loss:a>b',
    'response-loss:b>c',
    'response-loss:c>d',
    'crash:d at commit',
  ].flatMap((place) => at(place, 2))
  const fired = [...at('response-loss:a-2>b', 9), ...at('response-loss:b>c', 3)]

  const chosen = chooseNeglectedFaults(points, { fired, count: 9, kinds: ['response-loss'] })

  assert.deepEqual(chosen, [...at('response-loss:c>d', 2), 'response-loss:b>c#0'])
})
