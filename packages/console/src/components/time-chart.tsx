/**
 * Charts of values over equal intervals of time. Only the marks are SVG, so they stretch while the text keeps its size.
 */
import { NONE } from '../format.ts'
import { Card } from './page.tsx'

/** One quantity. Bars are stacked, and a line has a gap where a value is null. */
export interface Series {
  readonly label: string
  readonly tone: 'good' | 'warn' | 'bad' | 'info' | 'neutral'
  readonly shape: 'bars' | 'line'
  readonly values: readonly (number | null)[]
}

/** What the charts of a page share, including the interval that the user points at. */
export interface TimeAxis {
  readonly startMs: number
  readonly widthMs: number
  readonly length: number
  readonly markers: readonly { readonly atMs: number; readonly label: string }[]
  readonly selected: number | undefined
  readonly select: (index: number | undefined) => void
}

const SUMMARIES = {
  Total: (values: number[]) => values.reduce((sum, each) => sum + each, 0),
  Highest: (values: number[]) => (values.length === 0 ? null : Math.max(...values)),
}

/** The share of the width that the label of a marker needs. */
const LABEL_WIDTH = 0.2

/** Keeps a single failure visible beside thousands of completions. */
const BAR_HEIGHT_MIN = 0.03

const stackedAt = (series: readonly Series[], index: number) =>
  series.reduce((sum, { shape, values }) => sum + (shape === 'bars' ? (values[index] ?? 0) : 0), 0)

const peakOf = (series: readonly Series[]) =>
  Math.max(
    1,
    ...series.flatMap(({ values }) =>
      values.map((value, index) => Math.max(value ?? 0, stackedAt(series, index))),
    ),
  )

/** Rounds up to a number whose half is a round number too. */
function roundUp(value: number): number {
  const step = Math.max(2, 2 * 10 ** Math.floor(Math.log10(value / 2)))
  return Math.ceil(value / step) * step
}

function Marks({ series, top }: { series: readonly Series[]; top: number }) {
  const pathOf = ({ shape, values }: Series, position: number) =>
    values.map((value, index) => {
      if (value === null || (shape === 'bars' && value === 0)) return ''
      const y = 1 - value / top
      if (shape === 'line')
        return typeof values[index - 1] === 'number'
          ? `L${index + 0.5} ${y}`
          : `M${index + 0.1} ${y}h0.4`
      const base = 1 - stackedAt(series.slice(0, position), index) / top
      return `M${index + 0.1} ${base}v${-Math.max(BAR_HEIGHT_MIN, value / top)}h0.8V${base}z`
    })
  return (
    <svg
      class="marks"
      viewBox={`0 0 ${series[0]?.values.length} 1`}
      preserveAspectRatio="none"
      aria-hidden="true"
    >
      {series.map((each, position) => (
        <path
          key={each.label}
          class={`marks-${each.shape} text-${each.tone}`}
          d={pathOf(each, position).join('')}
        />
      ))}
    </svg>
  )
}

/** A chart without labels, for a row of a table. */
export function Sparkline({ good, bad }: Record<'good' | 'bad', readonly number[]>) {
  const series: Series[] = [
    { label: 'good', tone: 'good', shape: 'bars', values: good },
    { label: 'bad', tone: 'bad', shape: 'bars', values: bad },
  ]
  return (
    <div class="sparkline">
      <Marks series={series} top={peakOf(series)} />
    </div>
  )
}

function timeAt({ startMs, widthMs, length }: TimeAxis, index: number): string {
  const weekday = widthMs * length > 3_600_000 ? 'short' : undefined
  const options = { weekday, hour: '2-digit', minute: '2-digit', hourCycle: 'h23' } as const
  return new Date(startMs + index * widthMs).toLocaleString('en-US', options)
}

function AxisLabels({ axis }: { axis: TimeAxis }) {
  return (
    <div class="chart-axis">
      <span>{timeAt(axis, 0)}</span>
      <span>{timeAt(axis, axis.length / 2)}</span>
      <span>now</span>
    </div>
  )
}

function Markers({ axis: { markers, startMs, widthMs, length } }: { axis: TimeAxis }) {
  const positionOf = (atMs = -Infinity) => (atMs - startMs) / (widthMs * length)
  // A label is above the plot, where no line can cross it, and ends at its marker.
  // Of markers that are close together, the latest has the label.
  return (
    <>
      {markers.map(({ atMs, label }, index) => (
        <div key={atMs} class="plot-marker" style={{ left: `${positionOf(atMs) * 100}%` }}>
          {Math.abs(positionOf(markers[index + 1]?.atMs) - positionOf(atMs)) > LABEL_WIDTH && (
            <span class="truncate">{label}</span>
          )}
        </div>
      ))}
    </>
  )
}

/** The legend has the values of the selected interval, or else their `summary`. The arrow keys move the selection. */
export function TimeChart(props: {
  title: string
  axis: TimeAxis
  series: readonly Series[]
  summary: keyof typeof SUMMARIES
  format: (value: number) => string
}) {
  const { title, axis, series, summary, format } = props
  const { startMs, widthMs, length, markers, selected, select } = axis
  const top = roundUp(peakOf(series))
  const moveTo = (index: number) => select(Math.max(0, Math.min(length - 1, Math.floor(index))))
  const point = ({ clientX, currentTarget }: { clientX: number; currentTarget: HTMLElement }) => {
    const { left, width } = currentTarget.getBoundingClientRect()
    moveTo(((clientX - left) / width) * length)
  }
  const valueOf = ({ values }: Series) => {
    const value =
      selected === undefined
        ? SUMMARIES[summary](values.filter((each) => each !== null))
        : values[selected]
    return typeof value === 'number' ? format(value) : NONE
  }
  const marked = markers.filter(({ atMs }) => Math.floor((atMs - startMs) / widthMs) === selected)
  const caption =
    selected === undefined
      ? summary
      : [timeAt(axis, selected), ...marked.map(({ label }) => label)].join(' · ')
  return (
    <Card title={title} class="time-chart" actions={<span class="muted truncate">{caption}</span>}>
      <ul class="plot-legend">
        {series.map((each) => (
          <li key={each.label}>
            <span class={`plot-key marks-${each.shape} text-${each.tone}`} />
            {each.label} <strong>{valueOf(each)}</strong>
          </li>
        ))}
      </ul>
      <div
        class="plot"
        role="img"
        aria-label={`${title}. ${caption}: ${series.map((each) => `${each.label} ${valueOf(each)}`).join(', ')}`}
        tabIndex={0}
        onPointerMove={point}
        onPointerDown={point}
        onPointerLeave={({ pointerType }) => pointerType === 'mouse' && select(undefined)}
        onBlur={() => select(undefined)}
        onKeyDown={({ key }) => {
          if (key === 'ArrowLeft' || key === 'ArrowRight')
            moveTo((selected ?? length) + (key === 'ArrowLeft' ? -1 : 1))
        }}
      >
        {[1, 0.5, 0].map((share) => (
          <div key={share} class="plot-grid" style={{ bottom: `${share * 100}%` }}>
            <span>{share === 0 ? 0 : format(share * top)}</span>
          </div>
        ))}
        {selected !== undefined && (
          <div
            class="plot-selection"
            style={{ left: `${(selected / length) * 100}%`, width: `${100 / length}%` }}
          />
        )}
        <Marks series={series} top={top} />
        <Markers axis={axis} />
      </div>
      <AxisLabels axis={axis} />
    </Card>
  )
}
