import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Operation } from './history.ts'
import { NONE, Timeline } from './timeline.ts'

function span(invokedAt: number, at?: number): Operation<null, null> {
  const completion = at === undefined ? undefined : { at, output: null }
  return { process: 'p', invokedAt, input: null, completion }
}

function entriesOf(timeline: Timeline): readonly number[] {
  const entries: number[] = []
  for (let at = timeline.after(NONE); at !== NONE; at = timeline.after(at)) entries.push(at)
  return entries
}

test('the list holds invocations and completions in time order, and omits incomplete operations', () => {
  const timeline = new Timeline([span(3, 9), span(1), span(0, 4)])

  const operations = entriesOf(timeline).map((entry) => timeline.operationAt[entry])

  assert.deepEqual(operations, [2, 0, 2, 0])
  assert.deepEqual(timeline.incomplete, [1])
})

test('restores-reverse-removals: operations that are removed and restored in reverse order return to their positions', () => {
  const timeline = new Timeline([span(0, 5), span(1, 2), span(3, 9)])
  const before = entriesOf(timeline)

  timeline.remove(1)
  timeline.remove(0)
  const between = entriesOf(timeline)
  timeline.restore(0)
  timeline.restore(1)

  assert.deepEqual(between, [timeline.invocationOf[2], timeline.completionOf[2]])
  assert.deepEqual(entriesOf(timeline), before)
})

test('touching-intervals-overlap: at equal times, invocations precede completions', () => {
  const timeline = new Timeline([span(0, 1), span(1, 2)])

  assert.ok((timeline.invocationOf[1] ?? 0) < (timeline.completionOf[0] ?? 0))
  assert.equal(timeline.frontAfter(NONE), timeline.completionOf[0])
})

test('pending-operations-have-distinct-slots: the slot count equals the largest number of operations pending at once', () => {
  const sequential = Array.from({ length: 100 }, (_, i) => span(2 * i, 2 * i + 1))

  assert.equal(new Timeline(sequential).slotCount, 1)
  assert.equal(new Timeline([...sequential, span(50)]).slotCount, 2)
  assert.equal(new Timeline(sequential.map((each) => ({ ...each, invokedAt: 0 }))).slotCount, 100)
})
