/**
 * Tests the map of a large system. It has a thousand services, each with one event and up to seven
 * calls to later services, so an analysis that followed every path would never finish.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toJson, buildMap, renderSvg, renderText } from '../../../packages/dev/src/map/index.ts'
import { isFull } from '../../support/level.ts'
import { type Plan, buildSystem } from '../../support/map-systems.ts'

const SERVICES = 1_000
const CALLS = 7

function name(index: number): string {
  return `s${index}`
}

function createLargePlan({ teams }: { readonly teams?: number } = {}): Plan {
  const services = Array.from({ length: SERVICES }, (_, index) => {
    const targets = Array.from(
      { length: CALLS },
      (__, call) => index + 1 + ((index * 7 + call * 57) % 400),
    )
    const calls = targets
      .filter((each) => each < SERVICES)
      .map((each) => [name(each), { maxAttempts: 2 }])
    const subscribesTo = index === 0 ? [] : [name(index - 1)]
    const team = teams === undefined ? {} : { team: `t${Math.floor((index * teams) / SERVICES)}` }
    return [
      name(index),
      { calls: Object.fromEntries(calls), subscribesTo, route: `GET /s${index}`, ...team },
    ]
  })
  return Object.fromEntries(services)
}

// On a push, the next test builds a map of the same size.
if (isFull)
  test('a map of a thousand services and five thousand calls is built and printed', () => {
    const system = buildSystem(createLargePlan())

    const map = buildMap(system)
    const lines = renderText(map)

    assert.ok(map.calls.length >= 5_000 && map.paths.length >= SERVICES)
    assert.ok(lines.length > 6_000)
    assert.equal(JSON.stringify(toJson(map)).includes('null,null'), false)
  })

test('a thousand services are rendered as teams, and no nodes or labels overlap', () => {
  const svg = renderSvg(buildMap(buildSystem(createLargePlan({ teams: 24 }))))

  assert.equal(svg.match(/<rect class="node"/g)?.length, 24)
  assertNothingOverlaps(svg)
})

test('a service that subscribes to its own event is rendered without the self-loop', () => {
  const svg = renderSvg(
    buildMap(buildSystem({ a: { subscribesTo: ['a', 'b'] }, b: { subscribesTo: ['a'] } })),
  )

  assert.equal(svg.match(/<path class="edge"/g)?.length, 2)
  assertNothingOverlaps(svg)
})

/** Checks the nodes and the lines of edge labels, which are set in an 11 px monospaced font. */
function assertNothingOverlaps(svg: string): void {
  const nodes = [
    ...svg.matchAll(/<rect class="node" x="(.+?)" y="(.+?)" width="(.+?)" height="(.+?)"/g),
  ].map((match) => match.slice(1).map(Number))
  const edges = svg.match(/<g class="(?:call|event) .*/g)?.join('') ?? ''
  const labels = [...edges.matchAll(/<text [^>]*x="(.+?)" y="(.+?)">(.*?)</g)].map(
    ([, x, baseline, text = '']) => [Number(x), Number(baseline) - 11, text.length * 6.6, 14],
  )
  const areas = [...nodes, ...labels].map(([x = 0, y = 0, width = 0, height = 0]) => ({
    left: x,
    top: y,
    right: x + width,
    bottom: y + height,
  }))

  assert.ok(nodes.length > 0 && labels.length > 0)
  for (const [index, a] of areas.entries())
    for (const b of areas.slice(index + 1))
      assert.ok(a.right <= b.left || b.right <= a.left || a.bottom <= b.top || b.bottom <= a.top)
}
