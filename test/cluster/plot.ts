/** Draws the faults, failovers and request latencies of a run on one time axis, as SVG. */
import { type Attempt, FAULT_CLASSES } from './history.ts'
import type { Result } from './report.ts'

const WIDTH = 1_200
const HEIGHT = 600
const LEFT = 130
const RIGHT = WIDTH - 30
const LANES_TOP = 62
const LANE_HEIGHT = 18
const TOP = LANES_TOP + FAULT_CLASSES.length * LANE_HEIGHT + 42
const BOTTOM = HEIGHT - 60
const LATENCIES_MS = [1, 10, 100, 1_000, 10_000]

/** The colors remain distinct with color blindness (Okabe and Ito). */
const SERIES = [
  { label: 'accepted or refused', color: '#0072b2', outcomes: ['ok', 'refused'] },
  { label: 'failed with no effect', color: '#e69f00', outcomes: ['failed'] },
  { label: 'outcome unknown', color: '#cc79a7', outcomes: ['unknown'] },
]

type Scale = (ms: number) => number

/** Returns the SVG document. */
export function renderPlot(result: Result, attempts: readonly Attempt[]): string {
  const { options, failovers, violations, durationMs } = result
  const firstMs = attempts.reduce((min, { startedMs }) => Math.min(min, startedMs), durationMs - 1)
  const x: Scale = (ms) =>
    Math.round(LEFT + ((ms - firstMs) / (durationMs - firstMs)) * (RIGHT - LEFT))
  const verdict = violations.length === 0 ? 'all checks passed' : `FAILED: ${violations[0]?.check}`
  const facts = `seed ${options.seed}, requests: ${attempts.length}, failovers: ${failovers.length}`
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${HEIGHT}" font-family="sans-serif" font-size="12" fill="#222">`,
    `<rect width="${WIDTH}" height="${HEIGHT}" fill="#fff"/>`,
    `<text x="${LEFT}" y="26" font-size="16" font-weight="bold">Cluster test with ${options.replication} replication: ${verdict}</text>`,
    text(LEFT, 46, facts, 'start'),
    ...drawFaults(result, x),
    ...drawAxes(durationMs - firstMs, (ms) => x(firstMs + ms)),
    ...drawAttempts(attempts, x),
    ...drawFailovers(result, x),
    '</svg>\n',
  ].join('\n')
}

function y(latencyMs: number): number {
  const fraction = Math.log10(Math.max(latencyMs, 1)) / (LATENCIES_MS.length - 1)
  return Math.round(BOTTOM - Math.min(fraction, 1) * (BOTTOM - TOP))
}

function text(left: number, top: number, content: string, anchor = 'end'): string {
  return `<text x="${left}" y="${top}" text-anchor="${anchor}">${content}</text>`
}

function drawFaults({ faults }: Result, x: Scale): readonly string[] {
  return FAULT_CLASSES.flatMap((name, lane) => {
    const top = LANES_TOP + lane * LANE_HEIGHT
    const bars = faults
      .filter((fault) => fault.class === name)
      .map(({ name: title, hosts, startedMs, endedMs }) => {
        const span = `x="${x(startedMs)}" width="${Math.max(2, x(endedMs) - x(startedMs))}"`
        return (
          `<rect ${span} y="${TOP}" height="${BOTTOM - TOP}" opacity="0.05"/>` +
          `<rect ${span} y="${top + 2}" height="${LANE_HEIGHT - 4}" fill="#555"><title>${title} (${hosts.join(', ')})</title></rect>`
        )
      })
    const line = `<path d="M${LEFT} ${top + LANE_HEIGHT / 2}H${RIGHT}" stroke="#e4e4e4"/>`
    return [text(LEFT - 8, top + 13, name), line].concat(bars)
  })
}

function drawAxes(durationMs: number, x: Scale): readonly string[] {
  const stepSeconds = [10, 30, 60, 120, 300].find((each) => durationMs / each < 14_000) ?? 900
  const count = Math.floor(durationMs / 1_000 / stepSeconds) + 1
  const times = Array.from({ length: count }, (_, index) => {
    const seconds = index * stepSeconds
    const label = `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`
    return text(x(seconds * 1_000), BOTTOM + 18, label, 'middle')
  })
  const latencies = LATENCIES_MS.flatMap((ms) => [
    `<path d="M${LEFT} ${y(ms)}H${RIGHT}" stroke="#d0d0d0"/>`,
    text(LEFT - 8, y(ms) + 4, ms < 1_000 ? `${ms} ms` : `${ms / 1_000} s`),
  ])
  return [
    ...times,
    ...latencies,
    text(LEFT - 70, (TOP + BOTTOM) / 2 + 4, 'latency'),
    text(RIGHT, HEIGHT - 16, 'start of the request (minutes:seconds)'),
  ]
}

function drawAttempts(attempts: readonly Attempt[], x: Scale): readonly string[] {
  return SERIES.flatMap(({ label, color, outcomes }, index) => {
    // One point per two pixels keeps the file small.
    const points = new Set(
      attempts
        .filter(({ outcome }) => outcomes.includes(outcome))
        .map((each) => `M${x(each.startedMs) & ~1} ${y(each.endedMs - each.startedMs) & ~1}h0`),
    )
    const left = LEFT + index * 170
    return [
      `<path d="${[...points].join('')}" stroke="${color}" stroke-width="2.5" stroke-linecap="round" opacity="0.8"/>`,
      `<circle cx="${left + 4}" cy="${HEIGHT - 20}" r="4" fill="${color}"/>`,
      text(left + 14, HEIGHT - 16, label, 'start'),
    ]
  })
}

function drawFailovers({ failovers }: Result, x: Scale): readonly string[] {
  const dashed = 'stroke="#222" stroke-dasharray="4 3"'
  const legendLeft = LEFT + SERIES.length * 170
  return [
    text(LEFT - 8, TOP - 20, 'writes resume after'),
    `<path d="M${legendLeft + 4} ${HEIGHT - 29}v18" ${dashed}/>`,
    text(legendLeft + 14, HEIGHT - 16, 'a new primary accepts writes', 'start'),
    ...failovers.flatMap(({ atMs, resumedAfterMs: ms }, index) => {
      const top = TOP - 26 + (index % 2) * 13
      const label = ms === null ? 'never' : `${(ms / 1_000).toFixed(1)} s`
      const line = `<path d="M${x(atMs)} ${top + 4}V${BOTTOM}" ${dashed}/>`
      return [line, text(x(atMs), top, label, 'middle')]
    }),
  ]
}
