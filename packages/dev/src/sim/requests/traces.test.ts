/**
 * Tests how traces and OpenAPI documents are read.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listOpenApiEndpoints } from './openapi-endpoints.ts'
import { parseTraces } from './traces.ts'

const read = (post: object) =>
  listOpenApiEndpoints(
    'shop',
    { openapi: '3.1.0', paths: { '/orders/{id}': { post } } },
    'api.json',
  )

function span(
  spanId: string,
  [start, end]: readonly number[],
  attributes: object,
  more = {},
): object {
  return {
    traceId: 't',
    spanId,
    name: 'pay',
    kind: 2,
    startTimeUnixNano: `${start}000000`,
    endTimeUnixNano: `${end}000000`,
    attributes: Object.entries(attributes).map(([key, stringValue]) => ({
      key,
      value: { stringValue },
    })),
    ...more,
  }
}

const parse = (...spans: readonly object[]) =>
  parseTraces(
    JSON.stringify({ resourceSpans: [{ scopeSpans: [{ spans }] }] }),
    'a.json',
    read({}).endpoints,
  )
const ROUTE = { 'http.request.method': 'POST', 'http.route': '/orders/:orderId' }
const FAILED = { status: { code: 2 } }

test('overlaps and failed calls are read, and the other failures are named', () => {
  const child = { ...FAILED, kind: 3, parentSpanId: 'a' }

  const { requests, notes } = parse(
    span('a', [1, 50], ROUTE),
    span('b', [2, 9], { 'server.address': 'bank.test' }, child),
    span('c', [10, 12], { 'db.system.name': 'postgresql' }, { ...child, name: 'UPDATE' }),
    span('d', [20, 30], ROUTE, { traceId: 'other' }),
  )

  assert.deepEqual(
    requests.map(({ overlapsPrevious }) => overlapsPrevious),
    [false, true],
  )
  assert.deepEqual(requests[0]?.faults, [{ kind: 'response-loss', callee: 'bank.test' }])
  assert.match(notes.join(), /the failure of UPDATE.*the input of shop POST/)
})

test("a client's retry becomes a lost response instead of a second request", () => {
  const { requests } = parse(span('a', [1, 5], ROUTE, FAILED), span('b', [6, 9], ROUTE))

  assert.deepEqual(
    requests.map(({ faults }) => faults.length),
    [1],
  )
})

test('a trace of another system is rejected', () => {
  assert.throws(() => parse(span('a', [1, 2], {})), { code: 'HF_TRACES_INVALID' })
})

test('a reference that leaves an OpenAPI document is rejected with its location', () => {
  assert.throws(
    () => read({ requestBody: { $ref: 'https://real.test/body' } }),
    /api\.json: #\/paths\/~1orders~1\{id\}\/post\/requestBody\/\$ref/,
  )
})

test('an operation whose body cannot be generated is named', () => {
  assert.match(
    read({ requestBody: { content: { 'text/csv': {} } } }).notes.join(),
    /was not called.*text\/csv/,
  )
})

test('spans that are their own ancestors are read without a loop', () => {
  const { requests } = parse(
    span('a', [1, 50], ROUTE, { parentSpanId: 'b' }),
    span('b', [2, 9], {}, { kind: 1, parentSpanId: 'a' }),
  )

  assert.equal(requests.length, 1)
})
