/**
 * The details of the selected edge: what it declares, what was observed, and links to the cause.
 */
import type { LiveMap, MapEdge } from '../../api/types.ts'
import { useQuery } from '../../api/use-query.ts'
import { Badge, StatusBadge, StatusIcon, toneOf } from '../../components/badge.tsx'
import { BarChart } from '../../components/bar-chart.tsx'
import { IconButton } from '../../components/icon.tsx'
import { Card, Facts } from '../../components/page.tsx'
import { countOf, formatCount, formatDuration, formatPercent, formatRate } from '../../format.ts'
import { pageUrl, useAddress } from '../../router.ts'
import { FaultControls } from './fault-controls.tsx'

/** It also has a tab for each other edge of the same arrow. */
export function EdgePanel({ map, edge }: { map: LiveMap; edge: MapEdge }) {
  const { urlWith, update } = useAddress()
  const { id, source, target, kind, failedTraceId } = edge
  const siblings = map.edges.filter(
    (each) => each.source === source && each.target === target && each.kind === kind,
  )
  const title = `${source} → ${target}`
  const actions = (
    <>
      <div class="segments">
        {siblings.map((each) => (
          <a key={each.id} href={urlWith({ edge: each.id })} aria-current={each.id === id}>
            <StatusIcon status={each.health} />
            {each.name}
          </a>
        ))}
      </div>
      <a class="button" href={pageUrl('traces', { edge: id })}>
        Traces
      </a>
      {edge.overrideTarget !== null && (
        <a class="button" href={pageUrl('overrides', { target: edge.overrideTarget })}>
          Override
        </a>
      )}
      {failedTraceId !== null && (
        <a class="button primary" href={pageUrl('trace', { id: failedTraceId, edge: id })}>
          Open a failed trace
        </a>
      )}
      <IconButton icon="close" label="Close" onClick={() => update({ edge: undefined })} />
    </>
  )
  return (
    <Card title={title} actions={actions} class="edge-panel">
      <div class="edge-columns" tabIndex={0}>
        <ObservedColumn edge={edge} windowMs={map.windowMs} />
        <DeclaredColumn edge={edge} />
        {edge.canInjectFault && <FaultControls key={id} edge={edge} />}
      </div>
    </Card>
  )
}

function DeclaredColumn({ edge: { declared, overrides } }: { edge: MapEdge }) {
  return (
    <div>
      <h3 class="eyebrow">Declared</h3>
      {overrides.map(({ id, subject, limits, actor }) => (
        <p key={id} class="text-fault">
          Overridden by {actor}: {subject}, {limits}
        </p>
      ))}
      <p>{declared.summary}</p>
      <ul class="bullets muted">
        {declared.details.map((detail) => (
          <li key={detail}>{detail}</li>
        ))}
      </ul>
    </div>
  )
}

function ObservedColumn({ edge, windowMs }: { edge: MapEdge; windowMs: number }) {
  const series = useQuery('GET /api/series', { edge: edge.id, windowMs }, 1_000)
  const bars = series.data?.points.map(({ count, errors }) => ({ total: count, bad: errors }))
  const { observed, breaker, backlog } = edge
  const codes = observed?.codes
    .map(({ code, count }) => `${code} ×${formatCount(count)}`)
    .join(', ')
  const prefix = edge.kind === 'event' ? 'Lag ' : ''
  const facts = {
    Rate: formatRate(observed?.ratePerSecond ?? 0),
    [`${prefix}p50`]: formatDuration(observed?.p50Ms ?? null),
    [`${prefix}p99`]: formatDuration(observed?.p99Ms ?? null),
    Errors: formatPercent(observed?.errorRatio ?? null),
    Retries: formatCount(observed?.retries ?? 0),
    ...(backlog === null
      ? { Unknown: formatCount(observed?.unknown ?? 0) }
      : { 'Outbox lag': formatDuration(backlog.lagMs) }),
    ...(backlog?.kafka && { 'Kafka lag': formatCount(backlog.kafka.lag) }),
  }
  return (
    <div class="edge-observed">
      <div class="row wraps">
        <h3 class="eyebrow">Observed over {formatDuration(windowMs)}</h3>
        <StatusBadge status={edge.health} />
        {breaker !== null && (
          <Badge tone={breaker === 'closed' ? 'neutral' : toneOf(breaker)}>breaker {breaker}</Badge>
        )}
        {backlog !== null && backlog.deadLetters > 0 && (
          <a href={pageUrl('dead-letters')}>{countOf(backlog.deadLetters, 'dead letter')}</a>
        )}
      </div>
      <p
        class={
          edge.healthReason === null ? 'muted truncate' : `text-${toneOf(edge.health)} truncate`
        }
        title={edge.healthReason ?? codes}
      >
        {edge.healthReason ?? (codes || 'No errors in this window')}
      </p>
      <Facts facts={facts} isInline />
      <BarChart bars={bars ?? []} from={`${formatDuration(windowMs)} ago`} />
    </div>
  )
}
