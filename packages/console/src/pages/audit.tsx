/**
 * The audit log: every change that an operator made.
 */
import { useStatus } from '../api/status.ts'
import type { AuditRow } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { EmptyState } from '../components/empty-state.tsx'
import { SearchFilter } from '../components/filters.tsx'
import { Loaded } from '../components/loaded.tsx'
import { Card, Page } from '../components/page.tsx'
import { Pager } from '../components/pager.tsx'
import { type Column, Table } from '../components/table.tsx'
import { ServiceName, Time } from '../components/values.tsx'
import { NONE } from '../format.ts'
import { useAddress } from '../router.ts'

const COLUMNS: readonly Column<AuditRow>[] = [
  { title: 'Time', width: 140, cell: ({ atMs }) => <Time atMs={atMs} /> },
  {
    title: 'Actor',
    width: 180,
    style: 'wrap',
    cell: ({ actor }) => <strong>{actor ?? NONE}</strong>,
  },
  {
    title: 'Service',
    width: 130,
    cell: ({ service }) => (service === null ? NONE : <ServiceName name={service} />),
  },
  { title: 'What happened', style: 'wrap', cell: ({ message }) => message },
]

/** It includes the changes that were made on the command line. */
export function AuditPage() {
  const { text, cursor } = useAddress().parameters
  const query = useQuery('GET /api/audit', { text, cursor }, 5_000)
  const { services } = useStatus()
  const columns = COLUMNS.filter(({ title }) => title !== 'Service' || services.length > 1)
  const empty = (
    <EmptyState icon="shield" title={text === undefined ? 'No changes yet' : 'Nothing matches'}>
      Every redrive, retry, cancellation and override is recorded here with its actor and reason.
    </EmptyState>
  )
  return (
    <Page title="Audit log" description="Who changed what and why, in the last 90 days.">
      <div class="row">
        <SearchFilter name="text" label="Name, ID, actor or reason" />
      </div>
      <Loaded query={query}>
        {({ entries, next }) => (
          <>
            <Card>
              <Table
                label="Entries"
                columns={columns}
                rows={entries}
                rowKey={({ atMs, message }) => `${atMs} ${message}`}
                empty={empty}
              />
            </Card>
            <Pager next={next} />
          </>
        )}
      </Loaded>
    </Page>
  )
}
