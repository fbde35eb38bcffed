/**
 * Tests for the text, Mermaid and SVG renderers. test/dev/map renders the full market example.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../../../../src/core/base/errors/error.ts'
import { chain, type Plan, buildSystem } from '../../../../../test/support/map-systems.ts'
import { renderMermaid } from './mermaid.ts'
import { type AnyTelemetryEvent } from '../observed/aggregate.ts'
import { buildDiagram } from './diagram.ts'
import { renderSvg } from './svg.ts'
import { buildMap } from '../system-map.ts'
import { renderText } from './text.ts'
import { aggregateTelemetry } from '../../../../../test/support/aggregate-telemetry.ts'

const plan: Plan = {
  web: { calls: { orders: { deadline: '2s', maxAttempts: 3 } }, route: 'GET /web' },
  orders: {},
  mail: { subscribesTo: ['orders'] },
}
const map = buildMap(buildSystem(plan))
const telemetry: readonly AnyTelemetryEvent[] = [
  { type: 'call.completed', edge: 'orders>bank.charge', attempts: 1, durationMs: 9 },
  { type: 'call.completed', edge: 'web>orders.get', outcome: 'ok', attempts: 2, durationMs: 9 },
]
const mapWithUndeclared = buildMap(buildSystem(plan), {
  observation: aggregateTelemetry(telemetry),
})

test('the text lists every edge and every path', () => {
  const text = renderText(map).join('\n')

  assert.match(text, /^planned {2}3 services · 1 call · 1 event · \d entry points/)
  assert.match(
    text,
    /caller +==get==> +web +GET \/web; read-only; bounded by the caller's deadline/,
  )
  assert.match(
    text,
    /web +==get==> +orders +deadline 2 s, up to 3 attempts \(2 if they time out\); read-only/,
  )
  assert.match(
    text,
    /orders +~~sent~~> +mail +at least once, ordered by key, deduplicated \(inbox\)/,
  )
  assert.match(
    text,
    /web\.get +waits up to 2 s \(6\.3 s .*amplification 3 at orders\.get \(1\.1 sustained\); depth 1/,
  )
  assert.match(text, /availability 99\.60 % = web x db\(web\) x orders x db\(orders\)/)
})

test('coloring does not change the text', () => {
  const painted = renderText(map, (tone, text) => `<${tone}>${text}</${tone}>`)

  assert.deepEqual(
    painted.map((line) => line.replaceAll(/<\/?\w+>/g, '')),
    renderText(map),
  )
  assert.match(painted.join('\n'), /<call>==get==><\/call>/)
})

test('observed values follow declared ones, and an undeclared edge is dotted', () => {
  const text = renderText(mapWithUndeclared).join('\n')

  assert.match(
    text,
    /==get==> +orders .*; observed: p50 9 ms, p99 9 ms, max 9 ms, 2 attempts per call, 100 % of 1 completed/,
  )
  assert.match(text, /orders +\.\.charge\.\.> +bank +UNDECLARED; observed/)
})

test('a call served by a fallback does not count as completed in the text or the diagram', () => {
  const called = {
    type: 'call.completed',
    edge: 'web>orders.get',
    attempts: 3,
    durationMs: 9,
    outcome: 'ok',
  }
  const degradedMap = buildMap(buildSystem(plan), {
    observation: aggregateTelemetry([
      called,
      { ...called, degraded: 'fallback', code: 'HF_CALL_TIMEOUT' },
    ]),
  })

  assert.match(renderText(degradedMap).join('\n'), /50\.00 % of 2 completed, 1 degraded/)
  assert.equal(buildDiagram(degradedMap).edges[0]?.lines.at(-1)?.text, '50.00 % failed')
})

/** Returns the labels of the event edge in the text and in the diagram. */
function eventLabels(...all: readonly AnyTelemetryEvent[]): readonly string[] {
  const observedMap = buildMap(buildSystem(plan), { observation: aggregateTelemetry(all) })
  const edge = buildDiagram(observedMap).edges.find(({ kind }) => kind === 'event')
  const text = renderText(observedMap).find((line) => line.includes('~~sent~~>')) ?? ''
  return [text.replace(/.*; observed: /, ''), ...(edge?.lines ?? []).map((each) => each.text)]
}

test('an event that was never delivered shows its failures and no lag', () => {
  const event = { edge: 'orders>mail', event: 'orders.sent' }

  const failed = eventLabels({ type: 'event.delivery_failed', ...event, attempts: 1, retryInMs: 5 })
  const consumed = eventLabels({
    type: 'event.consumed',
    ...event,
    duplicate: false,
    durationMs: 1,
  })

  assert.deepEqual(failed, ['0 delivered, 1 failed', 'sent', '100 % failed'])
  assert.deepEqual(consumed, ['reported only by the consumer', 'sent'])
})

test('an edge that only the callee reported counts as used', () => {
  const served = {
    type: 'request.completed',
    caller: 'web',
    operation: 'orders.get',
    durationMs: 1,
  }
  const observedMap = buildMap(buildSystem(plan), { observation: aggregateTelemetry([served]) })

  assert.equal(buildDiagram(observedMap).edges[0]?.status, 'used')
  assert.deepEqual(
    observedMap.findings
      .filter(({ code }) => code === 'unused-edge')
      .map(({ location }) => location),
    ['orders>mail.sent'],
  )
})

test('every assumption is printed, with exceptions next to their default', () => {
  const mapWithAssumptions = buildMap(buildSystem(plan), {
    availability: { orders: 0.5 },
    workMs: { 'orders.get': 50 },
    instances: { orders: 4 },
    causes: { 'web.get': { calls: {} } },
  })
  const text = renderText(mapWithAssumptions).join('\n')

  assert.match(text, /except orders 50\.00 %\n/)
  assert.match(text, /maximum processing time per handler: orders\.get 50 ms\n/)
  assert.match(text, /instances per service: orders 4/)
  assert.match(text, /every call that its service declares.*\n +except web\.get: see `causes`/)
  assert.match(
    renderSvg(mapWithAssumptions),
    /assuming each component has 99\.90 %, except orders 50\.00 %</,
  )
})

test('Mermaid has a node for each service and store, thick calls and dotted events', () => {
  const lines = renderMermaid(map).split('\n')

  assert.equal(lines[0], 'flowchart LR')
  assert.ok(lines.includes('  s_web == "get<br/>deadline 2 s, up to 3 attempts" ==> s_orders'))
  assert.ok(lines.includes('  s_orders -. "sent" .-> s_mail'))
  assert.equal(lines.filter((line) => /\[\("db\(/.test(line)).length, 3)
})

test('each edge has a status, and its label states that status', () => {
  assert.deepEqual(
    buildDiagram(map).edges.map(({ status }) => status),
    ['declared', 'declared'],
  )
  const [used = '', unused, undeclared] = buildDiagram(mapWithUndeclared).edges.map(
    ({ source, target, status, lines }) => [source, target, status, lines.at(-1)?.text].join(' '),
  )
  assert.match(used, /^web orders used p50/)
  assert.equal(unused, 'orders mail unused not observed')
  assert.equal(undeclared, 'orders bank undeclared undeclared')
  assert.equal(buildDiagram(mapWithUndeclared).nodes.at(-1)?.kind, 'unknown')
})

test('the SVG describes every edge for screen readers and has both palettes', () => {
  const svg = renderSvg(map)

  assert.match(svg, /<title id="map-title">Service map of planned<\/title>/)
  assert.match(svg, /<desc id="map-desc">[^<]*web +==get==&gt; +orders/)
  assert.match(svg, /<title>orders to mail, event: sent<\/title>/)
  assert.match(svg, /prefers-color-scheme: dark/)
  assert.match(svg, /@media print/)
  assert.equal(svg, renderSvg(map))
})

test('the SVG is well formed: every element is closed, and nothing is unescaped', () => {
  const open: string[] = []
  for (const [, slash, name = '', rest = ''] of renderSvg(mapWithUndeclared).matchAll(
    /<(\/?)([a-z]+)([^>]*)>/g,
  )) {
    if (slash === '/') assert.equal(open.pop(), name)
    else if (!rest.endsWith('/')) open.push(name)
  }

  assert.deepEqual(open, [])
  assert.doesNotMatch(renderSvg(mapWithUndeclared), /NaN|undefined|&(?!amp;|lt;|gt;|quot;)/)
})

test('a control character in a name does not make the SVG invalid', () => {
  const odd = {
    type: 'call.completed',
    edge: 'orders>ba\u0007nk.charge',
    attempts: 1,
    durationMs: 9,
  }
  const svg = renderSvg(buildMap(buildSystem(plan), { observation: aggregateTelemetry([odd]) }))

  assert.match(svg, /ba\\u0007nk/)
  assert.doesNotMatch(svg, /[^\P{C}\n]/u)
})

test('a diagram that is too large is rejected with the limits and a fix', () => {
  const names = Array.from({ length: 121 }, (_, index) => `s${index}`)

  assert.throws(
    () => renderSvg(buildMap(buildSystem(chain(names, { maxAttempts: 1 })))),
    (error) =>
      isHoldfastError(error, 'HF_USAGE') &&
      error.detail.includes('121 services') &&
      error.detail.includes('the limits are 120 and 400') &&
      error.fix.includes('JSON'),
  )
})

test('a system without services has an empty map', () => {
  const empty = buildMap(buildSystem({}))

  assert.match(renderSvg(empty), /<svg /)
  assert.match(renderText(empty)[0] ?? '', /0 services/)
})
