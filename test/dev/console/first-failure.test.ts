/** Tests which span the trace page names as the first failure. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findCause } from '../../../packages/console/src/pages/trace/span-tree.ts'
import type { Span } from '../../../packages/dev/src/console/api.ts'

function failed(spanId: string, kind: string, startAtMs: number, rest: Partial<Span> = {}): Span {
  const attributes = {
    'messaging.operation.type': spanId,
    'messaging.message.id': 'm1',
    'error.type': 'HF_DB_STATEMENT_FAILED',
  }
  const place = { traceId: 't', parentSpanId: 'emit', service: 'lab', edge: 'lab>runs:done' }
  return {
    ...place,
    spanId,
    name: spanId,
    kind,
    startAtMs,
    durationMs: 10,
    status: 'error',
    attributes,
    links: [],
    ...rest,
  }
}

const send = failed('send', 'client', 100)

test("a failed send leads to the consumer's statement, even if their clocks differ", () => {
  for (const atMs of [102, 500]) {
    const insert = failed('insert', 'client', atMs + 1, { parentSpanId: 'process', edge: null })

    assert.equal(findCause([send, failed('process', 'consumer', atMs), insert]), insert)
  }
})

test('a send is not blamed on another subscriber, another event or a later attempt', () => {
  const others = [
    failed('subscriber', 'consumer', 102, { edge: 'lab>mail:done' }),
    failed('event', 'consumer', 102, { attributes: { 'messaging.message.id': 'm2' } }),
    failed('later', 'consumer', 500, {
      attributes: { 'messaging.message.id': 'm1', 'error.type': 'Error' },
    }),
  ]

  assert.equal(findCause([send, ...others]), send)
})
