/** Draws the measurements of a soak test as SVG, in panels with the same time axis. */
import type { Series } from './measurements.ts'
import type { Report } from './report.ts'
import type { Recording } from './run.ts'
import { MINUTE_MS, percentile, type Point } from './trends.ts'

const HEADER_HEIGHT = 130
const PANEL = { width: 600, height: 200 }
const AREA = { width: 410, height: 135 }

/** The colors remain distinct with color blindness (Okabe and Ito). Further series are gray. */
const COLORS = ['#0072b2', '#d55e00', '#009e73', '#cc79a7', '#e69f00', '#56b4e9']
const MARKS: Readonly<Record<string, string>> = {
  pg_dump: '□',
  'certificate rotation': '○',
  deploy: '▲',
  override: '×',
}

/** Returns the SVG document. */
export function renderPlot(recording: Recording, report: Report, minutes: number): string {
  const panels = [
    ...Map.groupBy(
      [...requestSeries(recording, minutes), ...recording.series],
      ({ panel }) => panel,
    ),
  ]
  const [width, height] = [
    2 * PANEL.width,
    HEADER_HEIGHT + Math.ceil(panels.length / 2) * PANEL.height,
  ]
  const verdict = report.violations.length === 0 ? 'passed' : 'FAILED'
  const x = (atMs: number): number => Math.round((atMs / minutes / MINUTE_MS) * AREA.width)
  const marks = recording.operations.map(({ name, atMs }) =>
    text(x(atMs), AREA.height + 9, MARKS[name] ?? '', 'text-anchor="middle" font-size="8"'),
  )
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" font-family="sans-serif" font-size="12" fill="#222">`,
    `<rect width="${width}" height="${height}" fill="#fff"/>`,
    text(
      55,
      26,
      `Soak test of ${minutes} minutes: ${verdict}`,
      'font-size="16" font-weight="bold"',
    ),
    ...report.summary.map((line, index) => text(55, 46 + 16 * index, line)),
    ...Object.entries(MARKS).map(([name, mark], index) =>
      text(655, 46 + 16 * index, `${mark} ${name}`),
    ),
    ...panels.flatMap(([title, series], index) => [
      `<g transform="translate(${55 + (index % 2) * PANEL.width} ${HEADER_HEIGHT + 10 + Math.floor(index / 2) * PANEL.height})">`,
      text(0, -12, title, 'font-weight="bold"'),
      marks.join(''),
      drawTimeAxis(minutes),
      drawSeries(series, x),
      '</g>',
    ]),
    '</svg>\n',
  ].join('\n')
}

function requestSeries({ latencies }: Recording, minutes: number): readonly Series[] {
  const byMinute = [...Map.groupBy(latencies, ([atMs]) => Math.floor(atMs / MINUTE_MS))].filter(
    ([minute]) => minute < minutes,
  )
  const summarize = (valueOf: (values: number[]) => number): Point[] =>
    byMinute.map(([minute, points]) => [
      (minute + 0.5) * MINUTE_MS,
      valueOf(points.map(([, value]) => value)),
    ])
  return [
    { panel: 'Latency (ms)', name: 'p99', points: summarize((all) => percentile(all, 0.99)) },
    { panel: 'Latency (ms)', name: 'median', points: summarize((all) => percentile(all, 0.5)) },
    {
      panel: 'Requests per second',
      name: 'successful',
      points: summarize((all) => all.length / 60),
    },
  ]
}

function drawTimeAxis(minutes: number): string {
  const labels = Array.from({ length: 7 }, (_, index) => {
    const label = `${Number(((index * minutes) / 6).toFixed(1))}${index === 6 ? ' min' : ''}`
    return text(
      Math.round((index * AREA.width) / 6),
      AREA.height + 24,
      label,
      'text-anchor="middle"',
    )
  })
  return labels.join('')
}

const peakOf = ({ points }: Series): number => Math.max(...points.map(([, value]) => value))

function drawSeries(all: readonly Series[], x: (atMs: number) => number): string {
  const peak = Math.max(1, ...all.map(peakOf))
  const unit = 10 ** Math.floor(Math.log10(peak))
  const top = Math.ceil(peak / unit) * unit
  const y = (value: number): number => Math.round(AREA.height * (1 - value / top))
  const grid = [0, top / 2, top].map(
    (value) =>
      `<path d="M0 ${y(value)}H${AREA.width}" stroke="#ddd"/>${text(-6, y(value) + 4, String(value), 'text-anchor="end"')}`,
  )
  const lines = all
    .filter((each) => peakOf(each) > 0)
    .toSorted((a, b) => peakOf(b) - peakOf(a))
    .map(({ name, points }, index) => {
      const color = COLORS[index] ?? '#999'
      const path = points.map(([atMs, value]) => `${x(atMs)} ${y(value)}`).join(' ')
      const label =
        index > COLORS.length
          ? ''
          : text(
              AREA.width + 10,
              10 + 16 * index,
              index < COLORS.length ? name : 'others',
              `fill="${color}"`,
            )
      return `<path d="M${path}" fill="none" stroke="${color}" stroke-width="1.5"/>${label}`
    })
  return [...grid, ...lines.toReversed()].join('\n')
}

function text(left: number, top: number, content: string, attributes = ''): string {
  return `<text x="${left}" y="${top}" ${attributes}>${content}</text>`
}
