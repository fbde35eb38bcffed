/**
 * Calls whose caller does not know whether they took effect.
 */
import type { UnknownOutcome } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { EmptyState } from '../components/empty-state.tsx'
import { Loaded } from '../components/loaded.tsx'
import { Card, Page } from '../components/page.tsx'
import { Pager } from '../components/pager.tsx'
import { type Column, Table } from '../components/table.tsx'
import { Time, TraceLink } from '../components/values.tsx'
import { formatDuration, formatEdge, NONE } from '../format.ts'
import { pageUrl, useAddress } from '../router.ts'

const COLUMNS: readonly Column<UnknownOutcome>[] = [
  { title: 'Time', width: 140, cell: ({ atMs }) => <Time atMs={atMs} /> },
  { title: 'Error', cell: ({ code }) => <span class="mono">{code ?? NONE}</span> },
  { title: 'Attempts', width: 100, style: 'number', cell: ({ attempts }) => attempts },
  {
    title: 'Duration',
    width: 100,
    style: 'number',
    cell: ({ durationMs }) => formatDuration(durationMs),
  },
  {
    title: 'Trace',
    width: 120,
    style: 'number',
    cell: ({ traceId, hasTrace }) => <TraceLink traceId={hasTrace ? traceId : null} />,
  },
]

/** The calls are grouped by edge, because the advice depends on the operation. */
export function UnknownOutcomesPage() {
  const { cursor } = useAddress().parameters
  const query = useQuery('GET /api/unknown-outcomes', { cursor })
  return (
    <Page
      title="Unknown outcomes"
      description="The request was sent but no response arrived, so the call may have taken effect."
    >
      <Loaded query={query}>
        {({ items, next }) => (
          <>
            {items.length === 0 && (
              <Card>
                <EmptyState icon="good" title="No call has an unknown outcome">
                  A call appears here if it times out or loses its connection after the request was
                  sent, and no retry gets a response.
                </EmptyState>
              </Card>
            )}
            {[...Map.groupBy(items, ({ edge }) => edge)]
              .toSorted(([a], [b]) => a.localeCompare(b))
              .map(([edge, calls]) => (
                <Card
                  key={edge}
                  title={formatEdge(edge)}
                  actions={
                    <a class="button" href={pageUrl('map', { edge })}>
                      Show on the map
                    </a>
                  }
                >
                  <p class="card-body advice">{calls[0]?.advice}</p>
                  <Table
                    label={`Calls on ${edge}`}
                    columns={COLUMNS}
                    rows={calls}
                    rowKey={({ id }) => id}
                  />
                </Card>
              ))}
            <Pager next={next} />
          </>
        )}
      </Loaded>
    </Page>
  )
}
