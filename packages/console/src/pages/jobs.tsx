/**
 * The jobs of all names, newest first.
 */
import { type ParametersOf, request } from '../api/client.ts'
import { useStatus } from '../api/status.ts'
import { usePreview } from '../api/use-preview.ts'
import { useQuery } from '../api/use-query.ts'
import { ConfirmDialog, DialogButton } from '../components/action-button.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import { Loaded } from '../components/loaded.tsx'
import { OverrideNotes } from '../components/override-notes.tsx'
import { Page } from '../components/page.tsx'
import { TextWithCode } from '../components/values.tsx'
import { capitalize } from '../format.ts'
import { useAddress } from '../router.ts'
import { CANCEL_EFFECT } from './job.tsx'
import { FilteredList, LIST_INTERVAL_MS } from './work/work-list.tsx'
import { JobRows } from './work/work-rows.tsx'

const UNFINISHED = ['parked', 'retrying', 'running', 'ready', 'scheduled', 'blocked']
const STATUSES = ['failed', ...UNFINISHED, 'completed', 'canceled']
const CHANGEABLE = {
  retry: ['scheduled', 'ready', 'retrying', 'parked', 'failed'],
  cancel: UNFINISHED,
}

/** All filters are in the address. */
export function JobsPage() {
  const { services } = useStatus()
  const only = services.length === 1 ? services[0] : undefined
  const { parameters } = useAddress()
  const {
    service = only,
    name,
    status,
    tenant,
    error,
    createdAfter,
    createdBefore,
    cursor,
  } = parameters
  const anyStatus = { service, name, tenant, error, createdAfter, createdBefore }
  const filter = { ...anyStatus, status }
  const counts = useQuery('GET /api/jobs/counts', anyStatus, LIST_INTERVAL_MS)
  const query = useQuery('GET /api/jobs', { ...filter, cursor }, LIST_INTERVAL_MS)
  const isOneQueue = service !== undefined && name !== undefined
  const actions = (['retry', 'cancel'] as const)
    .filter((action) => isOneQueue && (status === undefined || CHANGEABLE[action].includes(status)))
    .map((action) => (
      <DialogButton
        key={action}
        label={`${capitalize(action)} all`}
        class={action === 'cancel' ? 'danger' : undefined}
      >
        {(onClose) => <ChangeAll action={action} filter={filter} onClose={onClose} />}
      </DialogButton>
    ))
  const empty = (
    <EmptyState icon="queue" title="No jobs yet">
      Declare one with <code>job()</code> and enqueue it. It stays here until its retention ends.
    </EmptyState>
  )
  const hint = `Select ${only ? '' : 'a service and '}a name to retry or cancel many jobs at once.`
  return (
    <Page title="Jobs" description={!isOneQueue && hint} actions={actions}>
      <OverrideNotes kind="job" />
      <FilteredList query={query} counts={counts} statuses={STATUSES} empty={empty}>
        {(jobs) => <JobRows jobs={jobs} />}
      </FilteredList>
    </Page>
  )
}

function ChangeAll(props: {
  action: 'retry' | 'cancel'
  filter: ParametersOf<'POST /api/jobs/retry'>
  onClose: () => void
}) {
  const { action, filter, onClose } = props
  const route = `POST /api/jobs/${action}` as const
  const preview = usePreview(route, { ...filter, all: true, dryRun: true })
  const confirmed = { ...filter, all: true, revision: preview.data?.revision }
  const isCancel = action === 'cancel'
  return (
    <ConfirmDialog
      title={`${capitalize(action)} all matching jobs`}
      class={isCancel ? 'danger' : 'primary'}
      isReasonRequired={isCancel}
      isBlocked={preview.data === undefined}
      fields={
        <Loaded query={preview}>
          {({ message }) => (
            <p class="plan">
              <TextWithCode text={message} />
            </p>
          )}
        </Loaded>
      }
      send={(reason) => request(route, { ...confirmed, reason })}
      onClose={onClose}
    >
      Each <code>{filter.name}</code> job that matches the filters, on any page,{' '}
      {isCancel ? CANCEL_EFFECT : 'runs now, if it has failed, is parked or waits for a retry.'}
    </ConfirmDialog>
  )
}
