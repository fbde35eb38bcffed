/**
 * Tests the map of the market example against numbers calculated by hand, and checks its diagram
 * and documentation.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { buildMap, renderSvg, renderText } from '../../../packages/dev/src/map/index.ts'
import { market } from '../../../examples/market/system.ts'

const map = buildMap(market)

test('the market has no findings', () => {
  assert.deepEqual(map.findings, [])
})

test('placing an order has no synchronous dependencies, and the other services run asynchronously', () => {
  const place = map.paths.find(({ name }) => name === 'orders.place')

  assert.equal(place?.waits.enforcedMs, 0)
  assert.equal(place.amplification.bounded, 1)
  assert.equal(place.availability.withFallbacks.low.toFixed(6), '0.998001')
  assert.deepEqual(place.availability.needs, ['orders', 'db(orders)'])
  assert.deepEqual(place.asyncDependencies, ['cart', 'inventory', 'ledger', 'payments', 'provider'])
})

test('a payment is assumed to make all three calls of 2 s and three attempts to the provider', () => {
  const charge = map.paths.find(({ name }) => name === 'payments.authorize')

  assert.deepEqual(
    [charge?.waits.enforcedMs, charge?.waits.unenforcedMs, charge?.amplification.product],
    [3 * 2_000, 3 * 6_300, 3],
  )
  assert.equal(charge?.availability.withFallbacks.low.toFixed(9), '0.997002999')
})

test('no two edges cross in the diagram of the market', () => {
  const lines = [...renderSvg(map).matchAll(/class="edge" d="([^"]+)"/g)].map(([, d = '']) =>
    flattenPath(d),
  )

  assert.equal(lines.length, 6)
  for (const [index, one] of lines.entries())
    for (const other of lines.slice(index + 1)) assert.ok(!intersects(one, other))
  assert.ok(
    intersects(flattenPath('M0 0L9 9'), flattenPath('M0 9L9 0')),
    'crossing lines are detected',
  )
})

type Point = readonly [x: number, y: number]

/** Approximates an SVG path with short straight segments. */
function flattenPath(d: string): readonly Point[] {
  const line: Point[] = []
  for (const [, kind, rest = ''] of d.matchAll(/([MLC])([^MLC]+)/g)) {
    const [x1 = 0, y1 = 0, x2 = 0, y2 = 0, x3 = 0, y3 = 0] = rest.trim().split(/\s+/).map(Number)
    const [x0, y0] = line.at(-1) ?? [x1, y1]
    if (kind !== 'C') line.push([x1, y1])
    else {
      for (let step = 1; step <= 16; step += 1) {
        const [t, u] = [step / 16, 1 - step / 16]
        const mix = (a: number, b: number, c: number, e: number): number =>
          u ** 3 * a + 3 * u ** 2 * t * b + 3 * u * t ** 2 * c + t ** 3 * e
        line.push([mix(x0, x1, x2, x3), mix(y0, y1, y2, y3)])
      }
    }
  }
  return line
}

function intersects(one: readonly Point[], other: readonly Point[]): boolean {
  return toSegments(one).some(([a, b]) =>
    toSegments(other).some(
      ([c, e]) => side(a, b, c) * side(a, b, e) < 0 && side(c, e, a) * side(c, e, b) < 0,
    ),
  )
}

function toSegments(line: readonly Point[]): readonly (readonly [Point, Point])[] {
  return line.slice(1).map((to, index) => [line[index] ?? to, to])
}

function side([ax, ay]: Point, [bx, by]: Point, [cx, cy]: Point): number {
  return (bx - ax) * (cy - ay) - (by - ay) * (cx - ax)
}

test('docs/services/reference/findings.md has exactly one row for each finding code', () => {
  const page = readFileSync('docs/services/reference/findings.md', 'utf8')
  const sections = [...page.matchAll(/^\| `([a-z-]+)` +\| (?:error|warning|note)/gm)].map(
    ([, code]) => code,
  )
  const source = readFileSync('packages/dev/src/map/lints/finding.ts', 'utf8')
  const codes = [...source.matchAll(/^ {2}\| '([a-z-]+)'$/gm)].map(([, code]) => code)

  assert.ok(codes.length > 10)
  assert.deepEqual(new Set(sections), new Set(codes))
  assert.equal(sections.length, codes.length)
})

test('the map of the market in docs/services/map.md matches the actual output', () => {
  const page = readFileSync('docs/services/map.md', 'utf8')
  const text = renderText(map)

  const shown = /```text\n(market {2}[\s\S]*?)\n```/.exec(page)?.[1]?.split('\n') ?? []
  assert.ok(shown.length > 5)
  for (const line of shown.filter((each) => each !== '…')) assert.ok(text.includes(line), line)
})
