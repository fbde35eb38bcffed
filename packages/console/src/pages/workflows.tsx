/**
 * The runs of all workflows, newest first.
 */
import { useQuery } from '../api/use-query.ts'
import { EmptyState } from '../components/empty-state.tsx'
import { OverrideNotes } from '../components/override-notes.tsx'
import { Page } from '../components/page.tsx'
import { oneOf, pageUrl, useAddress } from '../router.ts'
import { FilteredList, LIST_INTERVAL_MS } from './work/work-list.tsx'
import { RunRows } from './work/work-rows.tsx'

const STATUSES = [
  'failed',
  'compensated',
  'parked',
  'retrying',
  'compensating',
  'running',
  'ready',
  'waiting',
  'completed',
  'abandoned',
  'unmatched',
] as const

/** All filters are in the address. */
export function WorkflowsPage() {
  const { parameters } = useAddress()
  const { service, name, tenant, error, createdAfter, createdBefore, cursor } = parameters
  const anyStatus = { service, name, tenant, error, createdAfter, createdBefore }
  const filter = { ...anyStatus, status: oneOf(parameters['status'], STATUSES) }
  const counts = useQuery('GET /api/workflows/counts', anyStatus, LIST_INTERVAL_MS)
  const query = useQuery('GET /api/workflows', { ...filter, cursor }, LIST_INTERVAL_MS)
  const empty = (
    <EmptyState icon="workflow" title="No runs yet">
      A workflow runs steps, and undoes them if one fails. Declare one with <code>workflow()</code>{' '}
      and start it.
    </EmptyState>
  )
  const description = (
    <>
      To repair many runs at once, open <a href={pageUrl('errors')}>their error</a>.
    </>
  )
  return (
    <Page title="Workflows" description={description}>
      <OverrideNotes kind="job" ofWorkflows />
      <FilteredList query={query} counts={counts} statuses={STATUSES} empty={empty}>
        {(runs) => <RunRows runs={runs} />}
      </FilteredList>
    </Page>
  )
}
