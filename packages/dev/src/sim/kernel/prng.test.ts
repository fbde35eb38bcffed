import assert from 'node:assert/strict'
import { test } from 'node:test'
import { randomFor, RandomStream } from './prng.ts'

test('randomness-depends-only-on-arguments: a decision depends on its seed, name and ordinal, but not on earlier decisions', () => {
  const first = randomFor(7, 'loss orders>payments', 4)
  for (let ordinal = 0; ordinal < 100; ordinal += 1) randomFor(7, 'something else', ordinal)

  assert.equal(randomFor(7, 'loss orders>payments', 4), first)
  assert.notEqual(randomFor(8, 'loss orders>payments', 4), first)
  assert.notEqual(randomFor(7, 'loss payments>orders', 4), first)
  assert.notEqual(randomFor(7, 'loss orders>payments', 5), first)
})

test('decisions are uniformly distributed over [0, 1) across seeds and across ordinals', () => {
  const all = [
    ...countByDecile((index) => randomFor(index, 'a')),
    ...countByDecile((index) => randomFor(1, 'a', index)),
  ]

  // Each bucket expects 1,000 values, and 150 is five standard deviations.
  assert.ok(
    all.every((count) => Math.abs(count - 1_000) < 150),
    String(all),
  )
})

test('a stream is determined by its seed and name', () => {
  assert.equal(draw(1, 'orders#1'), draw(1, 'orders#1'))
  assert.notEqual(draw(1, 'orders#1'), draw(1, 'orders#2'))
  assert.notEqual(draw(1, 'orders#1'), draw(2, 'orders#1'))
})

/** Counts how many of 10,000 values fall into each tenth of the range. */
function countByDecile(sample: (index: number) => number): number[] {
  const counts = Array.from({ length: 10 }, () => 0)
  for (let index = 0; index < 10_000; index += 1) {
    const decile = Math.floor(sample(index) * 10)
    counts[decile] = (counts[decile] ?? 0) + 1
  }
  return counts
}

function draw(seed: number, name: string): string {
  return Buffer.from(new RandomStream(seed, name).bytes(16)).toString('hex')
}
