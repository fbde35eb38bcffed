import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RandomStream } from './prng.ts'
import { NOT_QUEUED, EventQueue } from './event-queue.ts'

const COUNT = 2_000

interface Entry {
  readonly atUs: number
  readonly tieBreaker: number
  readonly sequence: number
  heapIndex: number
}

test('event-order-is-total: entries are popped by time, then by tie-breaker, then in insertion order', () => {
  const { queue, entries } = createFilledQueue()

  const popped = entries.map(() => queue.pop())

  assert.deepEqual(popped, entries.toSorted(compareEntries))
  assert.equal(queue.pop(), undefined)
})

test('removal-preserves-order: removed entries are not popped, and the others keep their order', () => {
  const { queue, entries } = createFilledQueue()
  const removed = new Set(entries.filter(({ sequence }) => sequence % 3 !== 0))

  for (const entry of removed) queue.remove(entry)
  for (const entry of removed) queue.remove(entry)
  const remaining = entries.filter((entry) => !removed.has(entry))
  const popped = remaining.map(() => queue.pop())

  assert.deepEqual(popped, remaining.toSorted(compareEntries))
  assert.equal(queue.size, 0)
})

test('a popped entry can safely be removed or pushed again', () => {
  const { queue } = createFilledQueue()
  const first = queue.pop()
  assert.ok(first !== undefined)

  queue.remove(first)
  assert.equal(queue.size, COUNT - 1)
  queue.push(first)

  assert.equal(queue.pop(), first)
})

function createFilledQueue(): {
  readonly queue: EventQueue<Entry>
  readonly entries: readonly Entry[]
} {
  const stream = new RandomStream(1, 'queue')
  const randomInt = (below: number): number => Math.floor(stream.float() * below)
  const queue = new EventQueue<Entry>()
  const entries = Array.from({ length: COUNT }, (_, sequence) => {
    return { atUs: randomInt(50), tieBreaker: randomInt(3), sequence, heapIndex: NOT_QUEUED }
  })
  for (const entry of entries) queue.push(entry)
  return { queue, entries }
}

function compareEntries(one: Entry, other: Entry): number {
  return one.atUs - other.atUs || one.tieBreaker - other.tieBreaker || one.sequence - other.sequence
}
