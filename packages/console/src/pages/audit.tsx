/**
 * The audit log: every change that an operator made.
 */
import { useQuery } from '../api/use-query.ts'
import { EmptyState } from '../components/empty-state.tsx'
import { Loaded } from '../components/loaded.tsx'
import { Card, Page } from '../components/page.tsx'
import { TimelineTable } from '../components/timeline-table.tsx'

const WINDOW_MS = 31 * 86_400_000

/** It covers the longest window that the server allows. */
export function AuditPage() {
  const query = useQuery('GET /api/timeline', { kind: 'operator', windowMs: WINDOW_MS }, 3_000)
  const empty = (
    <EmptyState icon="shield" title="No changes yet">
      Every redrive, retry, cancellation and injected fault is recorded here with its actor and
      reason.
    </EmptyState>
  )
  return (
    <Page title="Audit log" description="Who changed what in the last 31 days, and why.">
      <Loaded query={query}>
        {({ entries }) => (
          <Card>
            <TimelineTable entries={entries} by="actor" empty={empty} />
          </Card>
        )}
      </Loaded>
    </Page>
  )
}
