import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JournalMemory } from './journal-memory.ts'

const MB = 1_000_000

test('large-journals-share-a-budget: a run waits for room, unless it is small or alone', () => {
  const memory = new JournalMemory(100 * MB)

  assert.ok(memory.admit('huge', 200 * MB, 0))
  assert.ok(memory.admit('small', MB, 0))
  assert.ok(!memory.admit('large', 10 * MB, 0))
  memory.release('huge')
  assert.ok(memory.admit('large', 10 * MB, 0))
})

test('large-journals-share-a-budget: of the runs that outgrow it together, the latest stops', () => {
  const memory = new JournalMemory(100 * MB)
  const growAll = (bytes: number) => ['a', 'b', 'c'].map((id) => memory.grow(id, bytes, 0))

  assert.deepEqual(growAll(30 * MB), [true, true, true])
  assert.deepEqual(growAll(40 * MB), [true, true, false])
})

test('large-runs-take-turns: a run that has had its turn does not overtake one that waits', () => {
  const memory = new JournalMemory(100 * MB)
  memory.admit('a', 60 * MB, 0)
  assert.ok(memory.grow('a', 60 * MB, 60_000))

  assert.ok(!memory.admit('b', 60 * MB, 60_000))
  assert.ok(!memory.grow('a', 60 * MB, 60_000))
  memory.release('a')
  assert.ok(!memory.admit('a', 60 * MB, 60_000))
  assert.ok(memory.admit('b', 60 * MB, 61_000))
})

test('a run that no longer asks holds up no other', () => {
  const memory = new JournalMemory(100 * MB)
  memory.admit('a', 60 * MB, 0)
  memory.admit('gone', 60 * MB, 0)
  memory.release('a')

  assert.ok(memory.admit('a', 60 * MB, 10_000))
})
