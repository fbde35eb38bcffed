/**
 * The chart of the first page: what has arrived, completed and failed in the last hour, for all names together.
 */
import { useState } from 'preact/hooks'
import { useStatus } from '../../api/status.ts'
import type { Overview, QueueOverview } from '../../api/types.ts'
import { TimeChart } from '../../components/time-chart.tsx'
import { formatCount } from '../../format.ts'

const MINUTE_MS = 60_000

/** It renders nothing before there is any name. */
export function Throughput({ queues, deploys }: Overview) {
  const { nowAtMs } = useStatus()
  const [selected, select] = useState<number>()
  const length = Math.max(0, ...queues.map(({ lastHour }) => lastHour.arrived.length))
  if (length === 0) return null
  const startMs = (Math.floor(nowAtMs / MINUTE_MS) - length + 1) * MINUTE_MS
  const markers = deploys
    .filter(({ atMs }) => atMs >= startMs)
    .toSorted((one, other) => one.atMs - other.atMs)
    .map(({ atMs, release }) => ({ atMs, label: release ?? 'Start' }))
  const totals = (key: keyof QueueOverview['lastHour']) =>
    Array.from({ length }, (_, minute) =>
      queues.reduce((sum, { lastHour }) => sum + (lastHour[key][minute] ?? 0), 0),
    )
  return (
    <TimeChart
      title="Last hour"
      axis={{ startMs, widthMs: MINUTE_MS, length, markers, selected, select }}
      summary="Total"
      format={formatCount}
      series={[
        { label: 'Completed', tone: 'good', shape: 'bars', values: totals('completed') },
        { label: 'Failed or parked', tone: 'bad', shape: 'bars', values: totals('failed') },
        { label: 'Arrived', tone: 'info', shape: 'line', values: totals('arrived') },
      ]}
    />
  )
}
