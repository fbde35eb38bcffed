import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Stream } from '../prng.ts'
import { OFF, Queue } from './event-queue.ts'

const COUNT = 2_000

interface Entry {
  readonly atUs: number
  readonly tie: number
  readonly sequence: number
  place: number
}

test('Q1: entries come out by time, then by tie-break, then in the order of pushing', () => {
  const { queue, entries } = filled()

  const popped = entries.map(() => queue.pop())

  assert.deepEqual(popped, entries.toSorted(inOrder))
  assert.equal(queue.pop(), undefined)
})

test('Q2: what is removed does not come out, and the others come out in their order', () => {
  const { queue, entries } = filled()
  const removed = new Set(entries.filter(({ sequence }) => sequence % 3 !== 0))

  for (const entry of removed) queue.remove(entry)
  for (const entry of removed) queue.remove(entry)
  const left = entries.filter((entry) => !removed.has(entry))
  const popped = left.map(() => queue.pop())

  assert.deepEqual(popped, left.toSorted(inOrder))
  assert.equal(queue.size, 0)
})

test('an entry that came out can be pushed again, or removed without harm', () => {
  const { queue } = filled()
  const first = queue.pop()
  assert.ok(first !== undefined)

  queue.remove(first)
  assert.equal(queue.size, COUNT - 1)
  queue.push(first)

  assert.equal(queue.pop(), first)
})

function filled(): { readonly queue: Queue<Entry>; readonly entries: readonly Entry[] } {
  const stream = new Stream(1, 'queue')
  const draw = (below: number): number => Math.floor(stream.float() * below)
  const queue = new Queue<Entry>()
  const entries = Array.from({ length: COUNT }, (_, sequence) => {
    return { atUs: draw(50), tie: draw(3), sequence, place: OFF }
  })
  for (const entry of entries) queue.push(entry)
  return { queue, entries }
}

function inOrder(one: Entry, other: Entry): number {
  return one.atUs - other.atUs || one.tie - other.tie || one.sequence - other.sequence
}
