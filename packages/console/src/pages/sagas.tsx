/**
 * The list of sagas, newest first.
 */
import { useStatus } from '../api/status.ts'
import type { SagaSummary } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { EmptyState } from '../components/empty-state.tsx'
import { LinkedFilter, SearchFilter, SelectFilter, ServiceFilter } from '../components/filters.tsx'
import { Loaded } from '../components/loaded.tsx'
import { OverrideNotes } from '../components/override-notes.tsx'
import { Card, Page } from '../components/page.tsx'
import { Pager } from '../components/pager.tsx'
import { type Column, Table } from '../components/table.tsx'
import { RelativeTime, ServiceName } from '../components/values.tsx'
import { countOf } from '../format.ts'
import { oneOf, pageUrl, useAddress } from '../router.ts'
import { SagaStatus } from './saga/saga-status.tsx'

const STATUSES = [
  'unfinished',
  'stuck',
  'paused',
  'running',
  'compensating',
  'completed',
  'compensated',
  'abandoned',
  'unmatched',
] as const

const COLUMNS: readonly Column<SagaSummary>[] = [
  { title: 'Status', width: 146, cell: (saga) => <SagaStatus saga={saga} /> },
  {
    title: 'Saga',
    width: 390,
    cell: ({ service, name, id }) => (
      <a class="row-link" href={pageUrl('saga', { service, name, id })}>
        {name} <span class="mono muted">{id}</span>
      </a>
    ),
  },
  { title: 'Service', width: 110, cell: ({ service }) => <ServiceName name={service} /> },
  {
    title: 'Current step',
    cell: ({ activeSteps, stuckReason, lastError }) => (
      <>
        {activeSteps.join(', ')}{' '}
        <span class="text-bad">{(stuckReason ?? lastError)?.replace(/^(HF_\w+):.*/s, '$1')}</span>
      </>
    ),
  },
  {
    title: 'Started',
    width: 104,
    style: 'number',
    cell: ({ startedAtMs }) => <RelativeTime atMs={startedAtMs} />,
  },
  {
    title: 'Updated',
    width: 104,
    style: 'number',
    cell: ({ updatedAtMs }) => <RelativeTime atMs={updatedAtMs} />,
  },
]

/** All filters are in the address. */
export function SagasPage() {
  const { parameters } = useAddress()
  const { stuckSagas } = useStatus().counts
  const { service, name, id, cursor } = parameters
  const status = oneOf(parameters['status'], STATUSES)
  const query = useQuery('GET /api/sagas', { service, name, id, cursor, status })
  const options = STATUSES.map(
    (each) => [each, each.charAt(0).toUpperCase() + each.slice(1)] as const,
  )
  const empty =
    Object.keys(parameters).length > 0 ? (
      <EmptyState icon="search" title="No saga matches">
        <a href={pageUrl('sagas')}>Clear the filters</a> to see all sagas.
      </EmptyState>
    ) : (
      <EmptyState icon="saga" title="No sagas yet">
        A saga runs steps across services and undoes them if one fails. Declare one with{' '}
        <code>saga()</code> and start it from a handler.
      </EmptyState>
    )
  return (
    <Page title="Sagas" description="Workflows that either finish or are compensated.">
      <OverrideNotes kind="saga" />
      <div class="row wraps">
        <SearchFilter name="id" label="Find a saga by its full ID" />
        <ServiceFilter />
        <SelectFilter name="status" label="Status" options={[['', 'Any status'], ...options]} />
        <LinkedFilter name="name" label="Saga" />
        {stuckSagas > 0 && status !== 'stuck' && (
          <a href={pageUrl('sagas', { status: 'stuck' })}>
            Show {countOf(stuckSagas, 'stuck saga')}
          </a>
        )}
      </div>
      <Loaded query={query}>
        {({ items, next }) => (
          <>
            <Card>
              <Table
                label="Sagas"
                columns={COLUMNS}
                rows={items}
                rowKey={(saga) => `${saga.service} ${saga.name} ${saga.id}`}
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
