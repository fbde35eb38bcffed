import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isSameData } from './same-data.ts'

test('Temporal values are compared by their content, in any container and beside a cycle', () => {
  const wrappers: readonly ((value: unknown) => unknown)[] = [
    (value) => value,
    (value) => ({ list: [value] }),
    (value) => new Map([['key', value]]),
    (value) => new Map([[value, 1]]),
    (value) => new Set([value]),
    (value) => {
      const cycle: unknown[] = []
      cycle.push(cycle, value)
      return cycle
    },
  ]
  for (const wrap of wrappers) {
    const on = (text: string): unknown => wrap(Temporal.PlainDate.from(text))
    assert.ok(isSameData(on('2027-03-01'), on('2027-03-01')))
    assert.ok(!isSameData(on('2027-03-01'), on('2027-03-02')))
  }
})
