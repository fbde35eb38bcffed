/**
 * Checks the console's static files, and the logic of its pages that needs no browser.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { bundleConsole } from '../../../packages/console/build.ts'
import type { Span } from '../../../packages/console/src/api/types.ts'
import { formatDuration, formatPercent } from '../../../packages/console/src/format.ts'
import { parseHeaders, toCurl } from '../../../packages/console/src/pages/explorer/http-text.ts'
import { findCause, toRows } from '../../../packages/console/src/pages/trace/span-tree.ts'
import { read } from '../../architecture/source.ts'

const SCRIPT_BYTES_MAX = 150_000

function span(spanId: string, parentSpanId: string | null, changes: Partial<Span> = {}): Span {
  const rest = {
    traceId: 't',
    name: spanId,
    kind: 'internal',
    service: 'a',
    startAtMs: 0,
    durationMs: 1,
    edge: null,
  }
  return { spanId, parentSpanId, ...rest, status: 'ok', attributes: {}, links: [], ...changes }
}

test('the JavaScript is under 150 KB gzipped, and nothing is inline or external', () => {
  const files = bundleConsole()
  const text = (name: string) => new TextDecoder().decode(files.get(name) ?? assert.fail(name))
  const scripts = [...files.keys()].filter((name) => name.endsWith('.js'))
  const bytes = scripts.reduce((sum, name) => sum + gzipSync(text(name)).length, 0)

  assert.ok(bytes > 0 && bytes < SCRIPT_BYTES_MAX, `${bytes} bytes`)
  assert.doesNotMatch(text('index.html'), /<style|\sstyle=|\son\w+=|<script(?![^>]*\ssrc=)|\/\//)
  assert.doesNotMatch(text('main.css'), /url\(["']?(https?:)?\/\/|@import/)
})

test('no page inserts text as HTML', () => {
  const sources = read('packages/console/src/**/*.{ts,tsx}')
  const unsafe = sources.filter(({ text }) => /(inner|outer|Adjacent)HTML/i.test(text))

  assert.ok(sources.length > 20)
  assert.deepEqual(
    unsafe.map(({ path }) => path),
    [],
  )
})

test('the waterfall shows every span once, even with a missing parent or a cycle', () => {
  const spans = [
    span('a', null),
    span('orphan', 'lost'),
    span('x', 'y'),
    span('y', 'x'),
    span('b', 'a'),
    span('c', 'b'),
  ]
  const rows = (...collapsed: string[]) =>
    toRows(spans, new Set(collapsed)).map((row) => `${row.depth}${row.span.spanId}`)

  assert.deepEqual(rows(), ['0a', '1b', '2c', '0orphan', '0x', '1y'])
  assert.deepEqual(rows('a'), ['0a', '0orphan', '0x', '1y'])
})

test('the cause is the deepest failed span below the first failure, or below that of an edge', () => {
  const status = 'error'
  const spans = [
    span('root', null),
    span('call', 'root', { status }),
    span('attempt', 'call', { status }),
    span('later', 'root', { status, edge: 'a>b.c' }),
  ]

  assert.equal(findCause(spans)?.spanId, 'attempt')
  assert.equal(findCause(spans, 'a>b.c')?.spanId, 'later')
  assert.equal(findCause([span('root', null)]), undefined)
  assert.equal(findCause([span('self', 'self', { status })])?.spanId, 'self')
})

test('rounding never hides a failure', () => {
  assert.deepEqual(
    [0, 0.00001, 0.5, 0.99999, 1].map((ratio) => formatPercent(ratio)),
    ['0%', '<0.1%', '50%', '99.9%', '100%'],
  )
  assert.deepEqual([0.44, 38.2, 1_240, null].map(formatDuration), ['0.4 ms', '38 ms', '1.2 s', '–'])
})

test('a copied curl command passes hostile text to curl unchanged', () => {
  const body = `'; echo $(id) "\\`
  const command = toCurl('http://a', { method: 'POST', path: '/$b', headers: {}, body })

  const printed = execFileSync('sh', ['-c', `curl() { printf '%s\\n' "$@"; }; ${command}`])

  assert.equal(printed.toString(), ['-X', 'POST', 'http://a/$b', '--data-raw', body, ''].join('\n'))
})

test('a line that is not a header is rejected instead of ignored', () => {
  assert.deepEqual(parseHeaders('a: b:c\n\nd:e'), { a: 'b:c', d: 'e' })
  assert.equal(parseHeaders('a: b\nBearer x'), undefined)
})
