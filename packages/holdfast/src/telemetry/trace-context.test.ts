import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nodeRandom } from '../world/index.ts'
import {
  childTrace,
  formatTraceparent,
  readTraceBaggage,
  newTrace,
  parseTraceparent,
} from './trace-context.ts'

test('a trace round-trips through the traceparent header', () => {
  const trace = newTrace(nodeRandom)
  assert.deepEqual(parseTraceparent(formatTraceparent(trace)), trace)
})

test('a child has the same trace ID and a new span ID', () => {
  const parent = newTrace(nodeRandom)
  const child = childTrace(nodeRandom, parent)
  assert.equal(child.traceId, parent.traceId)
  assert.notEqual(child.spanId, parent.spanId)
})

test('a malformed or empty traceparent is ignored', () => {
  const zeros = `00-${'0'.repeat(32)}-${'1'.repeat(16)}-01`
  for (const header of [
    undefined,
    '',
    'hello',
    zeros,
    `00-${'A'.repeat(32)}-${'1'.repeat(16)}-01`,
  ]) {
    assert.equal(parseTraceparent(header), undefined)
  }
})

test('the sampled flag is propagated, and flags that version 00 does not define are dropped', () => {
  const ids = `${'a'.repeat(32)}-${'b'.repeat(16)}`
  for (const [sent, propagated] of [
    ['00', '00'],
    ['01', '01'],
    ['ff', '03'],
  ]) {
    const child = childTrace(nodeRandom, parseTraceparent(`00-${ids}-${sent}`))
    assert.equal(formatTraceparent(child).slice(-2), propagated)
  }
})

test('an oversized baggage header is dropped, and tracestate is kept', () => {
  const traceBaggage = readTraceBaggage({ tracestate: 'v=1', baggage: 'a='.padEnd(8_193, 'x') })
  assert.deepEqual(traceBaggage, { tracestate: 'v=1', baggage: undefined })
  assert.equal(readTraceBaggage({}), undefined)
})
