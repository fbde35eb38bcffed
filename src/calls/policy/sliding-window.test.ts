import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { SlidingWindow } from './sliding-window.ts'

const steps = fc.array(
  fc.record({ waitMs: fc.double({ min: 0, max: 700, noNaN: true }), column: fc.nat({ max: 2 }) }),
  { maxLength: 200 },
)

test('events-expire-with-their-slice: an event counts for between (slices - 1) and slices times the slice duration', async () => {
  await fc.assert(
    fc.property(steps, fc.integer({ min: -5_000, max: 5_000 }), (events, startMs) => {
      const counts = new SlidingWindow({ slices: 4, sliceMs: 100, columns: 3 })
      const seen: { readonly atMs: number; readonly column: number }[] = []
      let nowMs = startMs
      for (const { waitMs, column } of events) {
        nowMs += waitMs
        counts.at(nowMs).add(column)
        seen.push({ atMs: nowMs, column })
        for (const each of [0, 1, 2]) {
          const ages = seen.filter((one) => one.column === each).map((one) => nowMs - one.atMs)
          const total = counts.at(nowMs).total(each)
          assert.ok(total >= ages.filter((age) => age < 300).length)
          assert.ok(total <= ages.filter((age) => age <= 400).length)
        }
      }
    }),
  )
})

test('events-expire-with-their-slice: events expire without further traffic', () => {
  const counts = new SlidingWindow({ slices: 10, sliceMs: 1_000, columns: 1 })
  counts.at(500).add(0)

  assert.equal(counts.at(9_999).total(0), 1)
  assert.equal(counts.at(10_000).total(0), 0)
  assert.equal(counts.at(3_600_000).total(0), 0)
})

test('backward-clock-changes-no-count: a clock that moves backward neither expires nor restores events', () => {
  const counts = new SlidingWindow({ slices: 2, sliceMs: 100, columns: 1 })
  counts.at(1_000).add(0)
  counts.at(1_150).add(0)

  assert.equal(counts.at(0).total(0), 2)
  assert.equal(counts.at(1_250).total(0), 1)
  assert.equal(counts.at(1_000).total(0), 1)
})
