/**
 * A small chart of traffic over time, with the failed share of each interval in red.
 */
import { formatCount } from '../format.ts'

interface BarChartProps {
  /** Equal intervals, oldest first. */
  bars: readonly { readonly total: number; readonly bad: number }[]
  /** The label of the left end, such as `1 min ago`. */
  from: string
}

/** It fills the width of its container. */
export function BarChart({ bars, from }: BarChartProps) {
  const peak = Math.max(1, ...bars.map(({ total }) => total))
  const sum = (key: 'total' | 'bad') => formatCount(bars.reduce((n, bar) => n + bar[key], 0))
  // The minimum height keeps a single failure visible.
  const heightOf = (count: number) => (count === 0 ? 0 : Math.max(0.04, count / peak))
  const rect = (index: number, count: number, className: string) => (
    <rect
      class={className}
      x={index + 0.12}
      width={0.76}
      y={1 - heightOf(count)}
      height={heightOf(count)}
    />
  )
  return (
    <div class="chart">
      <svg viewBox={`0 0 ${bars.length || 1} 1`} preserveAspectRatio="none" aria-hidden="true">
        {bars.map(({ total, bad }, index) => (
          <g key={index}>
            {rect(index, total, 'chart-total')}
            {rect(index, bad, 'chart-bad')}
          </g>
        ))}
      </svg>
      <div class="chart-axis">
        <span>{from}</span>
        <span>
          {sum('total')} total · {sum('bad')} failed
        </span>
        <span>now</span>
      </div>
    </div>
  )
}
