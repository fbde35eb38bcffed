import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FinishedSpan } from 'holdfast/internal'
import type { TraceQuery } from '../api.ts'
import { Storage } from './storage.ts'
import { addSpans, countSpans, findTrace, searchTraces } from './traces.ts'

function span(traceId: string, startMs: number, rest: Partial<FinishedSpan> = {}): FinishedSpan {
  const defaults = {
    spanId: '1',
    name: 'work',
    kind: 'internal',
    service: 'shop',
    status: 'ok',
  } as const
  return { ...defaults, traceId, startMs, durationMs: 10, attributes: {}, links: [], ...rest }
}

test('traces are found by text, attribute, duration, status and edge', () => {
  const storage = new Storage(':memory:')
  const edge = 'shop>bank.pay'
  addSpans(storage, [
    span('a', 1.5, { attributes: { 'holdfast.edge': edge, code: 50, note: '100% "Red"' } }),
    span('a', 1, { name: 'POST /buy', status: 'error', durationMs: 500 }),
    span('b', 2, {
      service: 'bank',
      status: 'error',
      attributes: { 'holdfast.edge': edge, code: 503 },
    }),
    span('c', 3),
  ])
  const find = (query: TraceQuery): string =>
    searchTraces(storage, query)
      .items.map(({ traceId }) => traceId)
      .join('')

  assert.equal(find({}), 'cba')
  assert.deepEqual([{ text: 'post /B' }, { text: '% "red' }, { text: "' or 1 --" }].map(find), [
    'a',
    'a',
    '',
  ])
  assert.deepEqual(
    ['code', 'code=50', 'note=100% "Red"'].map((attribute) => find({ attribute })),
    ['ba', 'a', 'a'],
  )
  assert.equal(find({ minDurationMs: 100 }), 'a')
  assert.deepEqual([find({ status: 'ok' }), find({ status: 'error' })], ['c', 'ba'])
  assert.deepEqual([{ edge }, { edge, status: 'error' as const }, { service: 'bank' }].map(find), [
    'ba',
    'b',
    'b',
  ])
  assert.equal(findTrace(storage, 'a')?.name, 'POST /buy')
})

test('pages neither skip nor repeat traces that start at the same time', () => {
  const storage = new Storage(':memory:')
  addSpans(
    storage,
    ['a', 'b', 'c'].map((id) => span(id, 1_700_000_000_000.125)),
  )

  const first = searchTraces(storage, { limit: 2 })
  const second = searchTraces(storage, { limit: 2, cursor: first.next ?? '' })

  assert.deepEqual(
    [...first.items, ...second.items].map(({ traceId }) => traceId),
    ['c', 'b', 'a'],
  )
  assert.equal(second.next, null)
})

test('stored-spans-are-bounded: the oldest traces are deleted whole', () => {
  const storage = new Storage(':memory:')

  addSpans(storage, [span('a', 1), span('b', 2), span('a', 3), span('c', 4)], 3)

  assert.equal(countSpans(storage), 2)
  assert.equal(findTrace(storage, 'a'), undefined)
})

test('a summary has the status of the first span and the first business error of any', () => {
  const storage = new Storage(':memory:')
  const declined = { 'http.response.status_code': 409, 'holdfast.refusal': 'declined' }
  addSpans(storage, [
    span('request', 2, { attributes: declined }),
    span('request', 1, { attributes: { 'http.response.status_code': 202 } }),
    span('schedule', 1),
    span('schedule', 2, { attributes: { 'http.response.status_code': 200 } }),
  ])

  assert.partialDeepStrictEqual(findTrace(storage, 'request'), {
    statusCode: 202,
    refusal: 'declined',
  })
  assert.partialDeepStrictEqual(findTrace(storage, 'schedule'), { statusCode: null, refusal: null })
})
