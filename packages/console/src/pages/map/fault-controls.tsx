/**
 * Injects a fault into an edge. The server offers this only in development.
 */
import { useState } from 'preact/hooks'
import { request } from '../../api/client.ts'
import type { Fault, MapEdge } from '../../api/types.ts'
import { ActionButton } from '../../components/action-button.tsx'
import { Badge } from '../../components/badge.tsx'
import { formatDuration, formatPercent } from '../../format.ts'
import { describeFault } from './edges.ts'

const DELAYS_MS = [100, 500, 1_000, 3_000, 10_000]
const RATIOS = [0.1, 0.25, 0.5, 1]

/** A new fault replaces the edge's current one. */
export function FaultControls({ edge }: { edge: MapEdge }) {
  const [delayMs, setDelayMs] = useState(1_000)
  const [ratio, setRatio] = useState(0.5)
  const inject = (fault: Fault) => () => request('POST /api/faults/set', { edge: edge.id, fault })
  return (
    <div>
      <h3 class="eyebrow">Inject a fault</h3>
      <div class="fault-grid">
        <ActionButton send={inject({ kind: 'latency', delayMs })}>Add latency</ActionButton>
        <Amount
          label="Latency"
          options={DELAYS_MS}
          value={delayMs}
          format={formatDuration}
          onChange={setDelayMs}
        />
        <ActionButton send={inject({ kind: 'drop-responses', ratio })}>Drop responses</ActionButton>
        <Amount
          label="Share of responses"
          options={RATIOS}
          value={ratio}
          format={formatPercent}
          onChange={setRatio}
        />
        <ActionButton send={inject({ kind: 'partition' })}>Partition</ActionButton>
        {edge.fault !== null && (
          <ActionButton send={() => request('POST /api/faults/clear', { edge: edge.id })}>
            Remove
          </ActionButton>
        )}
      </div>
      {edge.fault !== null && (
        <Badge tone="fault" icon="bolt">
          {describeFault(edge.fault)}
        </Badge>
      )}
    </div>
  )
}

function Amount(props: {
  label: string
  options: readonly number[]
  value: number
  format: (value: number) => string
  onChange: (value: number) => void
}) {
  return (
    <select
      aria-label={props.label}
      value={props.value}
      onChange={(event) => props.onChange(Number(event.currentTarget.value))}
    >
      {props.options.map((option) => (
        <option key={option} value={option}>
          {props.format(option)}
        </option>
      ))}
    </select>
  )
}
