import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nodeRandom } from '../world/index.ts'
import {
  childTrace,
  formatTraceparent,
  luggageIn,
  newTrace,
  parseTraceparent,
} from './trace-context.ts'

test('a trace survives the header', () => {
  const trace = newTrace(nodeRandom)
  assert.deepEqual(parseTraceparent(formatTraceparent(trace)), trace)
})

test('a child keeps the trace and has a span of its own', () => {
  const parent = newTrace(nodeRandom)
  const child = childTrace(nodeRandom, parent)
  assert.equal(child.traceId, parent.traceId)
  assert.notEqual(child.spanId, parent.spanId)
})

test('a malformed or empty traceparent begins a new trace instead of being believed', () => {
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

test('a trace that nobody records stays so, and flags that version 00 does not know are dropped', () => {
  const ids = `${'a'.repeat(32)}-${'b'.repeat(16)}`
  for (const [sent, passedOn] of [
    ['00', '00'],
    ['01', '01'],
    ['ff', '03'],
  ]) {
    const child = childTrace(nodeRandom, parseTraceparent(`00-${ids}-${sent}`))
    assert.equal(formatTraceparent(child).slice(-2), passedOn)
  }
})

test('luggage over its bound is left behind, and the rest is kept', () => {
  const luggage = luggageIn({ tracestate: 'v=1', baggage: 'a='.padEnd(8_193, 'x') })
  assert.deepEqual(luggage, { tracestate: 'v=1', baggage: undefined })
  assert.equal(luggageIn({}), undefined)
})
