import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TraceExport, Span } from './otlp.ts'
import { renderTraceSvg } from './trace-svg.ts'
import { buildTraceMap } from './traces.ts'

function span(id: string, kind: Span['kind'], service: string, more: Partial<Span> = {}): Span {
  return {
    id,
    traceId: 't',
    parent: undefined,
    links: [],
    service,
    name: `GET /${service}`,
    kind,
    startMs: 0,
    endMs: 40,
    isFailed: false,
    attributes: new Map(),
    ...more,
  }
}

/** web calls orders, which calls an uninstrumented bank and publishes an event to mail. */
const traceExport: TraceExport = {
  invalidSpans: 0,
  spans: [
    span('1', 'client', 'web'),
    span('2', 'server', 'orders', { parent: '1' }),
    span('3', 'client', 'orders', { attributes: new Map([['peer.service', 'bank']]) }),
    span('4', 'producer', 'orders'),
    span('5', 'consumer', 'mail', { links: ['4'], startMs: 90, name: 'placed' }),
  ],
}

test('calls, events and edges with a missing end are drawn in different styles', () => {
  const svg = renderTraceSvg(buildTraceMap(traceExport))
  const edges = [...svg.matchAll(/<g class="(\w+ \w+)"><title>([^<]+)<\/title>/g)].map(
    ([, kind, title]) => `${kind}: ${title}`,
  )

  assert.deepEqual(edges.toSorted(), [
    'call undeclared: orders to bank, call: GET /orders, p99 40 ms, 1 observed, no spans from one end',
    'call used: web to orders, call: GET /orders, p99 40 ms, 1 observed',
    'event used: orders to mail, event: placed, lag p99 50 ms, 1 observed',
  ])
  assert.match(svg, /class="unknown"/)
  assert.match(svg, /class="mono small observed"/)
  assert.equal(svg, renderTraceSvg(buildTraceMap(traceExport)))
})

test('a large map shows the busiest edges and counts the rest', () => {
  const names = Array.from({ length: 150 }, (_, index) => `s${index}`)
  const spans = names
    .slice(1)
    .flatMap((name, index) => [
      span(`c${index}`, 'client', names[index] ?? ''),
      span(`s${index}`, 'server', name, { parent: `c${index}` }),
    ])
  const svg = renderTraceSvg(buildTraceMap({ spans, invalidSpans: 0 }))
  const edgeCount = svg.match(/class="edge"/g)?.length ?? 0

  assert.ok(edgeCount > 80 && edgeCount < 120, `${edgeCount} drawn`)
  assert.match(svg, new RegExp(`${149 - edgeCount} edges with less traffic omitted`))
})

test('an empty export produces an empty diagram', () => {
  assert.match(renderTraceSvg(buildTraceMap({ spans: [], invalidSpans: 0 })), /0 services/)
})
