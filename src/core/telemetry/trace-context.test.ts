import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nodeRandom } from '../base/world/node.ts'
import {
  childTrace,
  formatTraceparent,
  readTraceBaggage,
  newTrace,
  parseTraceparent,
} from './trace-context.ts'
import { parseTracestate } from './tracestate.ts'

const VALID = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`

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
    `${VALID}, ${VALID}`,
    `${VALID},${VALID}`,
    `${VALID}-more`,
    `${VALID}0`,
    `ff${VALID.slice(2)}`,
    `cc${VALID.slice(2)}.more`,
    `cc${VALID.slice(2)}-more, ${VALID}`,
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
  const traceBaggage = readTraceBaggage({
    traceparent: VALID,
    tracestate: 'v=1',
    baggage: 'a='.padEnd(8_193, 'x'),
  })
  assert.deepEqual(traceBaggage, { tracestate: 'v=1', baggage: undefined })
  assert.equal(readTraceBaggage({}), undefined)
})

test('a later version of traceparent may have more fields', () => {
  assert.deepEqual(parseTraceparent(`cc${VALID.slice(2)}-more`), parseTraceparent(VALID))
})

const stateOf = (tracestate: string, traceparent = VALID): string | undefined =>
  readTraceBaggage({ traceparent, tracestate })?.tracestate

const members = (count: number, value: string): string =>
  Array.from({ length: count }, (_, index) => `k${index}=${value}`).join(',')

test('an invalid tracestate is dropped, and so is one without a valid traceparent', () => {
  for (const invalid of ['A=1', 'a', 'a=', 'a=b=c', '@a=1', 'a =1', 'a=é', ',', members(33, '1')])
    assert.equal(stateOf(invalid), undefined, invalid)
  assert.equal(stateOf('a=1', 'nonsense'), undefined)
  assert.equal(stateOf('a=1 ,\t, t@v= 2'), 'a=1,t@v= 2')
})

test('a long tracestate loses whole members, starting with the long ones', () => {
  assert.equal(
    stateOf(`big=${'x'.repeat(256)},${members(30, 'x'.repeat(10))}`),
    members(30, 'x'.repeat(10)),
  )
  assert.equal(stateOf(members(10, 'x'.repeat(100))), members(4, 'x'.repeat(100)))
})

test('the first entry of a repeated key in `tracestate` is kept, and so are all other keys', () => {
  assert.equal(parseTracestate('a=1,b=2,a=1'), 'a=1,b=2')
  assert.equal(parseTracestate('a=new,a=old,b=2'), 'a=new,b=2')
})
