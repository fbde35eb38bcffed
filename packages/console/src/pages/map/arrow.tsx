/**
 * An arrow of the map: all edges of one kind between two nodes. Clicking it selects the least healthy.
 */
import type { LiveMap, MapArrow, Override } from '../../api/types.ts'
import { StatusIcon, toneOf } from '../../components/badge.tsx'
import { Icon } from '../../components/icon.tsx'
import { formatDuration, formatRate } from '../../format.ts'
import { useAddress } from '../../router.ts'
import { byUrgency, describeLimits, edgesOf } from './edges.ts'
import { boxStyle, headPath, linePath } from './geometry.ts'

interface ArrowProps {
  map: LiveMap
  arrow: MapArrow
  isSelected: boolean
}

/** The line. Dots move along it while it carries traffic. */
export function ArrowLine({ map, arrow, isSelected }: ArrowProps) {
  const { urlWith } = useAddress()
  const path = linePath(arrow.points)
  const select = () => location.assign(urlWith({ edge: byUrgency(edgesOf(map, arrow))[0]?.id }))
  return (
    <g class={`arrow ${arrow.kind} ${arrow.health}`} data-arrow={arrow.id} onClick={select}>
      <path class={isSelected ? 'arrow-halo selected' : 'arrow-halo'} d={path} />
      <path class="arrow-line" d={path} />
      {arrow.health !== 'idle' && <path class="arrow-traffic" d={path} />}
      <path class="arrow-head" d={headPath(arrow.points)} />
    </g>
  )
}

/** The name and the declared and observed numbers above the line. */
export function ArrowLabel({ map, arrow, isSelected }: ArrowProps) {
  const { urlWith } = useAddress()
  const edges = edgesOf(map, arrow)
  const [first] = byUrgency(edges)
  const overrides = edges.flatMap((each) => each.overrides)
  const overrideCount = new Set(overrides.map(({ id }) => id)).size
  const isUnhealthy = arrow.health === 'failing' || arrow.health === 'degraded'
  return (
    <a
      class={`arrow-label ${arrow.health}`}
      style={boxStyle(arrow.label)}
      href={urlWith({ edge: first?.id })}
      aria-current={isSelected}
      title={first?.healthReason ?? undefined}
    >
      <span class="visually-hidden">
        {arrow.source} to {arrow.target}:
      </span>
      <span class="arrow-title">
        <StatusIcon status={arrow.health} />
        <strong class="truncate">{first?.name}</strong>
        {edges.length > 1 && <span class="muted">+{edges.length - 1}</span>}
        {overrides.length > 0 && (
          <span class="status-icon text-fault">
            <Icon name="pause" label="overridden" />
          </span>
        )}
        {edges.some(({ fault }) => fault !== null) && (
          <span class="status-icon text-fault">
            <Icon name="bolt" label="fault injected" />
          </span>
        )}
      </span>
      {overrides[0] === undefined ? (
        <span class="declared truncate">{describeLimits(edges)}</span>
      ) : (
        <span class="truncate text-fault">
          {overrideCount > 1 ? `${overrideCount} overrides` : describeOverride(overrides[0])}
        </span>
      )}
      <span class={`observed truncate ${isUnhealthy ? `text-${toneOf(arrow.health)}` : ''}`}>
        {isUnhealthy && <span class="visually-hidden">{arrow.health}: </span>}
        {isUnhealthy ? first?.healthSummary : describeTraffic(arrow)}
      </span>
    </a>
  )
}

function describeOverride({ limits, tenant, caller }: Override): string {
  const filters = [tenant, caller].filter(Boolean).join(', ')
  return filters === '' ? limits : `${filters}: ${limits}`
}

function describeTraffic({ observed, kind }: MapArrow): string {
  if (observed === null) return 'no traffic'
  const latency = `${kind === 'event' ? 'lag' : 'p99'} ${formatDuration(observed.p99Ms)}`
  return `${formatRate(observed.ratePerSecond)} · ${latency}`
}
