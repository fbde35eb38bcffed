/**
 * Tests for building a service map from traces. Each test serializes spans as an exporter would and
 * parses them again.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../../../../src/core/base/errors/error.ts'
import { readOtlp } from './otlp.ts'
import { type TraceMap, buildTraceMap } from './traces.ts'

/** A compact description of a span. `at` holds its start and end times in milliseconds. */
interface SpanSpec {
  readonly id: string
  readonly in: string
  readonly of?: string
  readonly kind: number | string
  readonly name?: string
  readonly at: readonly [start: number, end: number]
  readonly failed?: boolean
  readonly has?: Readonly<Record<string, string | number>>
  readonly links?: string
}

/** Serializes a span as one line of an export, in its own resource. */
function line({ id, of, at, has, links, failed, ...rest }: SpanSpec): string {
  const attributes = Object.entries(has ?? {}).map(([key, value]) => ({
    key,
    value: typeof value === 'number' ? { intValue: String(value) } : { stringValue: value },
  }))
  const span = {
    traceId: 't1',
    spanId: id,
    ...(of === undefined ? {} : { parentSpanId: of }),
    name: rest.name ?? 'work',
    kind: rest.kind,
    startTimeUnixNano: String(1_700_000_000_000_000_000n + BigInt(at[0]) * 1_000_000n),
    endTimeUnixNano: String(1_700_000_000_000_000_000n + BigInt(at[1]) * 1_000_000n),
    attributes,
    links: links === undefined ? [] : [{ traceId: 't1', spanId: links }],
    status: failed === true ? { code: 2 } : {},
  }
  const resource = {
    attributes: [{ key: 'service.name', value: { stringValue: rest.in } }],
  }
  return JSON.stringify({ resourceSpans: [{ resource, scopeSpans: [{ spans: [span] }] }] })
}

function mapFrom(...spans: readonly SpanSpec[]): TraceMap {
  return buildTraceMap(readOtlp(spans.map(line).join('\n'), 'traces.json'))
}

const [SERVER, CLIENT, PRODUCER, CONSUMER] = [2, 3, 4, 5]

/** web calls orders twice because the first call fails, and orders queries its database. */
const shop: readonly SpanSpec[] = [
  { id: 'a', in: 'web', kind: SERVER, name: 'GET /', at: [0, 100] },
  { id: 'b', of: 'a', in: 'web', kind: CLIENT, at: [1, 20], failed: true },
  { id: 'c', of: 'a', in: 'web', kind: CLIENT, at: [30, 90] },
  {
    id: 'd',
    of: 'c',
    in: 'orders',
    kind: SERVER,
    name: 'GET /orders/7',
    at: [31, 89],
    has: { 'http.route': '/orders/:id', 'http.request.method': 'GET' },
  },
  {
    id: 'e',
    of: 'b',
    in: 'orders',
    kind: SERVER,
    name: 'GET /orders/7',
    at: [2, 19],
    has: { 'http.route': '/orders/:id', 'http.request.method': 'GET' },
  },
  {
    id: 'f',
    of: 'd',
    in: 'orders',
    kind: 'SPAN_KIND_CLIENT',
    name: 'SELECT',
    at: [40, 45],
    has: { 'db.system': 'postgresql' },
  },
]

test("Holdfast's attempt to send an event is not a call", () => {
  const has = { 'messaging.system': 'holdfast', 'messaging.destination.name': 'orders.placed' }

  const { edges, depth } = mapFrom(
    { id: 'emit', in: 'orders', kind: PRODUCER, at: [0, 1], has },
    { id: 'send', of: 'emit', in: 'orders', kind: CLIENT, at: [2, 9], has },
    { id: 'process', of: 'emit', in: 'ledger', kind: CONSUMER, at: [3, 8], has },
  )

  assert.deepEqual(
    edges.map(({ kind, source, target }) => [kind, source, target]),
    [['event', 'orders', 'ledger']],
  )
  assert.equal(depth.calls, 0)
})

test('a call edge has latencies and attempts, and is named after the route instead of the path', () => {
  const [call] = mapFrom(...shop).edges

  assert.ok(call !== undefined)
  const { source, target, operation, count, failed, attemptsMean, missingEnd } = call
  assert.deepEqual(
    { source, target, operation, count, failed, attemptsMean, missingEnd },
    {
      source: 'web',
      target: 'orders',
      operation: 'GET /orders/:id',
      count: 2,
      failed: 1,
      attemptsMean: 2,
      missingEnd: undefined,
    },
  )
  assert.ok(call.p50Ms >= 19 && call.p50Ms < 19.4, `${call.p50Ms}`)
  assert.ok(call.p99Ms > 59.9 && call.p99Ms < 61.3, `${call.p99Ms}`)
})

test('an edge records which end reported no spans', () => {
  const database = mapFrom(...shop).edges.find(({ target }) => target === 'postgresql')
  const [called] = mapFrom({ id: 'x', of: 'lost', in: 'orders', kind: SERVER, at: [0, 1] }).edges

  assert.deepEqual([database?.operation, database?.missingEnd], ['SELECT', 'target'])
  assert.deepEqual(
    [called?.source, called?.target, called?.missingEnd],
    ['unknown', 'orders', 'source'],
  )
})

test('failed-call-follows-its-address: a service that refused a connection is not mistaken for an uninstrumented one', () => {
  const at = { 'server.address': 'orders.internal', 'server.port': 80 }
  const { edges } = mapFrom(
    { id: 'a', in: 'web', kind: CLIENT, name: 'GET', at: [0, 1], has: at, failed: true },
    { id: 'b', in: 'web', kind: CLIENT, name: 'GET', at: [2, 9], has: at },
    { id: 'c', of: 'b', in: 'orders', kind: SERVER, name: 'GET', at: [3, 8] },
    { id: 'd', in: 'web', kind: CLIENT, at: [2, 9], has: { ...at, 'server.port': 5432 } },
  )

  assert.deepEqual(
    edges.map(({ target, count, failed, missingEnd }) => [target, count, failed, missingEnd]),
    [
      ['orders', 2, 1, undefined],
      ['orders.internal:5432', 1, 0, 'target'],
    ],
  )
})

test('span-names-are-sanitized: long names are truncated and control characters are removed', () => {
  const { edges } = mapFrom({
    id: 'a',
    in: 'web\u0007',
    kind: CLIENT,
    name: `SELECT\n\u001B[31m${'x'.repeat(9_000)}`,
    at: [0, 1],
  })

  assert.equal(edges[0]?.source, 'web ')
  assert.match(edges[0].operation, /^SELECT \[31mx+…$/)
  assert.equal(edges[0].operation.length, 79)
})

test('an external request is not an edge, but a request forwarded by a proxy is', () => {
  const proxied = mapFrom(
    { id: 'a', in: 'proxy', kind: SERVER, at: [0, 10] },
    { id: 'b', of: 'a', in: 'web', kind: SERVER, at: [1, 9] },
  )

  assert.deepEqual(
    proxied.edges.map(({ source, target, missingEnd }) => [source, target, missingEnd]),
    [['proxy', 'web', undefined]],
  )
  assert.deepEqual(mapFrom({ id: 'a', in: 'web', kind: SERVER, at: [0, 1] }).edges, [])
})

test('concurrent calls are not retries, and a reported resend count takes precedence', () => {
  const call = { of: 'a', in: 'web', kind: CLIENT, has: { 'peer.service': 'mail' } }
  const concurrent = mapFrom(
    { ...call, id: 'b', at: [0, 10], failed: true },
    { ...call, id: 'c', at: [5, 15] },
  )
  const resent = mapFrom(
    { ...call, id: 'b', at: [0, 10] },
    { ...call, id: 'c', at: [20, 30], has: { ...call.has, 'http.request.resend_count': 1 } },
  )

  assert.equal(concurrent.edges[0]?.attemptsMean, 1)
  assert.equal(resent.edges[0]?.attemptsMean, 2)
})

test('a call after a successful retry is a new call, not a third attempt', () => {
  const call = { of: 'a', in: 'web', kind: CLIENT, has: { 'peer.service': 'mail' } }
  const { edges } = mapFrom(
    { ...call, id: 'b', at: [0, 10], failed: true },
    { ...call, id: 'c', at: [20, 30] },
    { ...call, id: 'd', at: [40, 50] },
  )

  assert.equal(edges[0]?.attemptsMean, 1.5)
})

test('a server span whose parent is in the same service is not an edge', () => {
  const { edges, depth } = mapFrom(
    { id: 'a', in: 'web', kind: 1, at: [0, 10] },
    { id: 'b', of: 'a', in: 'web', kind: SERVER, at: [1, 9] },
  )

  assert.deepEqual([edges.length, depth.calls], [0, 0])
})

test('depth includes uninstrumented callees and stops at a message', () => {
  const { depth } = mapFrom(
    ...shop,
    { id: 'p', of: 'd', in: 'orders', kind: PRODUCER, at: [50, 51] },
    { id: 'q', of: 'p', in: 'mail', kind: CONSUMER, at: [60, 70] },
    { id: 's', of: 'q', in: 'smtp', kind: SERVER, at: [60, 70] },
    { id: 't', of: 's', in: 'smtp', kind: CLIENT, at: [62, 63], has: { 'peer.service': 'dns' } },
    { id: 'r', of: 'q', in: 'mail', kind: CLIENT, at: [61, 62], has: { 'peer.service': 'smtp' } },
  )

  assert.deepEqual(depth, { calls: 2, path: ['web', 'orders', 'postgresql'] })
  assert.equal(mapFrom(...shop.slice(0, 1)).depth.calls, 0)
})

test('a consumer span is linked to its producer, and the duration is the lag', () => {
  const [event] = mapFrom(
    { id: 'p', in: 'orders', kind: PRODUCER, at: [0, 10] },
    {
      id: 'q',
      in: 'mail',
      kind: CONSUMER,
      name: 'placed process',
      at: [250, 260],
      links: 'p',
      has: { 'messaging.destination.name': 'placed' },
    },
  ).edges

  assert.deepEqual(
    [event?.kind, event?.source, event?.target, event?.operation, event?.missingEnd],
    ['event', 'orders', 'mail', 'placed', undefined],
  )
  assert.ok(event !== undefined && event.p50Ms >= 240 && event.p50Ms < 245)
})

test('map-ignores-span-order: the order of the spans in the file does not matter', () => {
  assert.deepEqual(mapFrom(...shop.toReversed()), mapFrom(...shop))
})

test('a pretty-printed document is parsed the same way as JSON lines', () => {
  const all = shop.flatMap((each) => JSON.parse(line(each)).resourceSpans)
  const text = JSON.stringify({ resourceSpans: all }, undefined, 2)

  assert.deepEqual(buildTraceMap(readOtlp(text, 'traces.json')), mapFrom(...shop))
})

test('a truncated or malformed file is rejected with a line number', () => {
  const lines = shop.map(line)
  const cut = [...lines.slice(0, 2), (lines[2] ?? '').slice(0, -40)].join('\n')
  const pretty = JSON.stringify(JSON.parse(lines[0] ?? ''), undefined, 2).split('\n')
  const half = pretty.slice(0, 9).join('\n')

  const cases: readonly (readonly [string, RegExp])[] = [
    [cut, /traces\.json, line 3: invalid or truncated JSON, ending in `/],
    [half, /line 9: invalid or truncated JSON/],
    ['', /line 1: the file is empty/],
    ['{"spans":[]}', /line 1: `resourceSpans` is missing/],
    [`${lines[0]}\n[1]`, /line 2: `resourceSpans` is missing/],
  ]
  for (const [text, expected] of cases) {
    assert.throws(
      () => readOtlp(text, 'traces.json'),
      (error) => isHoldfastError(error, 'HF_TRACES_INVALID') && expected.test(error.detail),
      String(expected),
    )
  }
})

test('invalid spans are counted, and a cycle of parents terminates', () => {
  const backwards = { traceId: 't', spanId: 's', startTimeUnixNano: '2', endTimeUnixNano: '1' }
  const odd = JSON.stringify({
    resourceSpans: [{ scopeSpans: [{ spans: [{ name: 'x' }, 7, backwards] }] }],
  })

  const map = buildTraceMap(readOtlp(odd, 'traces.json'))
  const cycle = mapFrom(
    { id: 'a', of: 'b', in: 'web', kind: SERVER, at: [0, 1] },
    { id: 'b', of: 'a', in: 'web', kind: SERVER, at: [0, 1] },
  )

  assert.deepEqual([map.spans, map.invalidSpans], [0, 3])
  assert.deepEqual(cycle.depth.path, ['web'])
})
