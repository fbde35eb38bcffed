import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { isHoldfastError } from '../errors/error.ts'
import {
  compareHlc,
  HybridClock,
  parseHlc,
  type HlcTimestamp,
  createHlcUuid,
  formatHlc,
} from './hlc.ts'

const random = { float: () => 0, bytes: (length: number) => new Uint8Array(length).fill(0xff) }

/** Creates a wall clock that the test controls. */
function wall(ms: number): { ms: number; wallMs: () => number } {
  const clock = { ms, wallMs: () => clock.ms }
  return clock
}

test('timestamps-increase, receive-exceeds-received-timestamp: effects have later timestamps than their causes, however three wall clocks drift', async () => {
  const moves = fc.array(
    fc.record({
      who: fc.nat({ max: 2 }),
      stepMs: fc.integer({ min: -500, max: 500 }),
      from: fc.option(fc.nat({ max: 2 })),
    }),
    { maxLength: 100 },
  )
  await fc.assert(
    fc.property(moves, (steps) => {
      const walls = [wall(10_000), wall(10_150), wall(9_900)]
      const clocks = walls.map((each) => new HybridClock(each))
      const last: HlcTimestamp[] = clocks.map(() => ({ ms: 0, count: 0 }))
      for (const { who: index, stepMs, from } of steps) {
        const [clock, own] = [clocks[index], walls[index]]
        const before = last[index] ?? { ms: 0, count: 0 }
        const received = from === null ? undefined : last[from]
        assert.ok(clock && own)
        own.ms += stepMs
        const now = received === undefined ? clock.tick() : clock.receive(received)
        assert.ok(compareHlc(now, before) > 0)
        assert.ok(received === undefined || compareHlc(now, received) > 0)
        last[index] = now
      }
    }),
  )
})

test('clock-drift-is-bounded: a timestamp one hour ahead is rejected and does not advance the clock', () => {
  const clock = new HybridClock(wall(1_000_000))

  assert.throws(
    () => clock.receive({ ms: 1_000_000 + 3_600_000, count: 0 }),
    (error) => isHoldfastError(error, 'HF_CLOCK_SKEW') && /3600000 ms ahead/.test(error.detail),
  )
  assert.deepEqual(clock.tick(), { ms: 1_000_000, count: 0 })
})

test('clock-drift-is-bounded: a clock that was an hour ahead is accepted again as soon as it is corrected', () => {
  const [broken, other] = [wall(1_000_000), wall(1_000_000)]
  const clock = new HybridClock(broken)
  const listener = new HybridClock(other)
  broken.ms += 3_600_000
  clock.tick()

  broken.ms = other.ms
  const timestamp = clock.tick()

  assert.deepEqual(timestamp, { ms: 1_000_000, count: 0 })
  assert.ok(compareHlc(listener.receive(timestamp), timestamp) > 0)
})

test('timestamps-increase: the counter overflows into the next millisecond', () => {
  const clock = new HybridClock(wall(5))
  clock.receive({ ms: 5, count: 0xfffe })

  assert.deepEqual(
    [clock.tick(), clock.tick()],
    [
      { ms: 6, count: 0 },
      { ms: 6, count: 1 },
    ],
  )
})

test('formatted timestamps and their UUIDs sort in timestamp order', async () => {
  const timestamp = fc.record({ ms: fc.nat({ max: 2 ** 31 - 1 }), count: fc.nat({ max: 0xffff }) })
  await fc.assert(
    fc.property(timestamp, timestamp, (left, right) => {
      const order = Math.sign(compareHlc(left, right))
      const texts = [formatHlc, (each: HlcTimestamp) => createHlcUuid(each, random)]
      for (const text of texts) {
        const [a, b] = [text(left), text(right)]
        assert.equal(a < b ? -1 : a > b ? 1 : 0, order)
      }
      const again = parseHlc(formatHlc(left))
      assert.equal(again && compareHlc(again, left), 0)
    }),
  )
})

test('the UUID of a timestamp is a version 7 UUID', () => {
  const id = createHlcUuid({ ms: 0x0192_3456_789a, count: 0xabcd }, random)

  assert.equal(id, '01923456-789a-7abc-b7ff-ffffffffffff')
})

test('malformed timestamps are not parsed', () => {
  assert.deepEqual(['', '0', 'g'.repeat(16), '0'.repeat(17)].map(parseHlc), [
    undefined,
    undefined,
    undefined,
    undefined,
  ])
})
