/**
 * The map as a table, with one row for each edge. It has everything that the graph shows.
 */
import type { LiveMap, MapEdge } from '../../api/types.ts'
import { StatusBadge } from '../../components/badge.tsx'
import { EmptyState } from '../../components/empty-state.tsx'
import { Card } from '../../components/page.tsx'
import { type Column, Table } from '../../components/table.tsx'
import { formatCount, formatDuration, formatPercent, formatRate, NONE } from '../../format.ts'
import { useAddress } from '../../router.ts'
import { describeFault } from './edges.ts'

const COLUMNS: readonly Column<MapEdge>[] = [
  { title: 'Health', width: 112, cell: ({ health }) => <StatusBadge status={health} /> },
  { title: 'Edge', width: 250, style: 'wrap', cell: (edge) => <EdgeLink edge={edge} /> },
  { title: 'Kind', width: 70, cell: ({ kind }) => kind },
  {
    title: 'Declared',
    style: 'wrap',
    cell: ({ declared }) => <span class="muted">{declared.summary}</span>,
  },
  observedColumn('Rate', (observed) => formatRate(observed.ratePerSecond)),
  observedColumn('p50', (observed) => formatDuration(observed.p50Ms)),
  observedColumn('p99', (observed) => formatDuration(observed.p99Ms)),
  observedColumn('Errors', (observed) => formatPercent(observed.errorRatio)),
  observedColumn('Retries', (observed) => formatCount(observed.retries)),
]

function observedColumn(
  title: string,
  format: (observed: NonNullable<MapEdge['observed']>) => string,
): Column<MapEdge> {
  const cell = ({ observed }: MapEdge) => (observed === null ? NONE : format(observed))
  return { title, width: 70, style: 'number', cell }
}

function EdgeLink({ edge }: { edge: MapEdge }) {
  const { urlWith, parameters } = useAddress()
  const isCurrent = parameters['edge'] === edge.id
  return (
    <a class="row-link" href={urlWith({ edge: edge.id })} aria-current={isCurrent}>
      <span class="muted">
        {edge.source} → {edge.target}
      </span>{' '}
      {edge.name}
      {edge.overrides.length > 0 && <span class="text-fault"> (overridden)</span>}
      {edge.fault !== null && <span class="text-fault"> ({describeFault(edge.fault)})</span>}
    </a>
  )
}

/** Clicking a row selects its edge. */
export function EdgeTable({ map }: { map: LiveMap }) {
  const empty = (
    <EmptyState icon="map" title="This system has no edges">
      Declare one with <code>edge()</code>, or give an operation a public route.
    </EmptyState>
  )
  return (
    <Card class="scrolls">
      <Table
        label="Edges"
        columns={COLUMNS}
        rows={map.edges}
        rowKey={({ id }) => id}
        empty={empty}
      />
    </Card>
  )
}
