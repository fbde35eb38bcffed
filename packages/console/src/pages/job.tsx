/**
 * One job: why it waits or how it ended, its values, its attempts, and the operator's actions.
 */
import { useEffect, useState } from 'preact/hooks'
import { request } from '../api/client.ts'
import { useStatus } from '../api/status.ts'
import type { JobDetails } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { ConfirmButton, ConfirmDialog, DialogButton } from '../components/action-button.tsx'
import { Loaded } from '../components/loaded.tsx'
import { Card, Facts, Page } from '../components/page.tsx'
import { Progress } from '../components/progress.tsx'
import { ConfirmRisks } from '../components/risks.tsx'
import { ServiceName, TraceLink } from '../components/values.tsx'
import { formatDuration } from '../format.ts'
import { pageUrl, useAddress } from '../router.ts'
import { Attempts } from './work/attempts.tsx'
import { DismissButton } from './work/dismiss-button.tsx'
import { FullId, Moment, REDACTED, SearchLink, workUrl } from './work/links.tsx'
import { Payloads } from './work/payloads.tsx'
import { WaitReasons } from './work/wait-reasons.tsx'
import { WorkStatus } from './work/work-status.tsx'

/** Ends a sentence whose subject is a job. */
export const CANCEL_EFFECT =
  'is canceled unless it has finished, and can never run again. What it has committed is not undone. ' +
  'A run that waits for it treats it as failed.'

/** The address holds the job's `service`, `name` and `id`. */
export function JobPage() {
  const { services } = useStatus()
  const { parameters, update } = useAddress()
  const { service = services[0] ?? '', name = '', id = '', tenant } = parameters
  const query = useQuery('GET /api/job', { service, name, id, tenant })
  const found = query.data?.tenant
  // With the tenant, each further request reads the job by its primary key.
  useEffect(() => {
    if (found && tenant === undefined) update({ tenant: found })
  }, [found])
  return (
    <Page
      title={name || 'Job'}
      parent={{ label: 'Jobs', url: pageUrl('jobs') }}
      description={<FullId id={id} />}
      actions={query.data && <Actions job={query.data} />}
    >
      <Loaded query={query}>
        {(job) => (
          <>
            <Summary job={job} />
            <WaitReasons work={job} />
            <Payloads payloads={job.payloads} />
            {job.history.length > 0 && (
              <Card title="Unsuccessful attempts">
                <Attempts history={job.history} />
              </Card>
            )}
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Summary({ job }: { job: JobDetails }) {
  const { services } = useStatus()
  const { service, name, account, key, parent, progress, error, startedAtMs, endedAtMs } = job
  const hasRun = job.status === 'completed' && startedAtMs !== null && endedAtMs !== null
  const facts = {
    Queue: <a href={pageUrl('queue', { service, name })}>{name}</a>,
    ...(services.length > 1 && { Service: <ServiceName name={service} /> }),
    ...(account && { [job.tenant ? 'Tenant' : 'User']: <SearchLink text={account} /> }),
    ...(key && { Key: <SearchLink text={key} /> }),
    Enqueued: <Moment atMs={job.enqueuedAtMs} />,
    ...(startedAtMs !== null && { 'Last started': <Moment atMs={startedAtMs} /> }),
    ...(endedAtMs !== null && { Ended: <Moment atMs={endedAtMs} /> }),
    ...(hasRun && { Duration: formatDuration(endedAtMs - startedAtMs) }),
    ...(job.worker && { Worker: job.worker }),
    ...(job.priority !== 0 && { Priority: job.priority }),
    ...(job.version > 1 && { Version: job.version }),
    ...(progress && { Progress: <Progress progress={progress} /> }),
    ...(parent && {
      'Started by': (
        <a href={workUrl({ service, name: parent.name, id: parent.runId })}>
          {parent.name.replace('workflow:', '')} {parent.runId}
        </a>
      ),
    }),
    ...(job.traceId && { 'Trace that enqueued it': <TraceLink traceId={job.traceId} /> }),
  }
  return (
    <Card class="work-summary">
      <p class="row">
        <WorkStatus status={job.status} />
        <strong>{job.explanation}</strong>
      </p>
      {error !== null && <p class="text-bad">{error === REDACTED ? job.errorCode : error}</p>}
      <Facts facts={facts} isInline />
    </Card>
  )
}

const isNew = ({ error, status }: JobDetails) => error === null && status !== 'failed'

function RetryDialog(props: { job: JobDetails; onClose: () => void }) {
  // The page keeps polling, but the operator confirms the state for which the dialog was opened.
  const [job] = useState(props.job)
  const { service, name, id, revision } = job
  const target = { service, name, id, tenant: job.tenant || undefined, revision }
  const allow = job.risks.map(({ risk }) => risk)
  return (
    <ConfirmDialog
      title={isNew(job) ? 'Run the job now' : 'Retry the job'}
      onClose={props.onClose}
      fields={<ConfirmRisks noun="job" risks={job.risks} />}
      send={(reason) => request('POST /api/jobs/retry', { ...target, allow, reason })}
    >
      The job becomes due now, with all of its attempts, its checkpoint and the same idempotency
      key. Limits and pauses still apply.
      {job.isBreakerOpen && ' The open circuit breaker lets one job through.'}
    </ConfirmDialog>
  )
}

function OutcomeDialog(props: { job: JobDetails; onClose: () => void }) {
  const [{ service, name, id, tenant, revision }] = useState(props.job)
  const [assume, setAssume] = useState<'succeeded' | 'failed'>()
  const [result, setResult] = useState('')
  const [hasWritten, setHasWritten] = useState(false)
  const allow = assume === 'succeeded' && hasWritten ? ['incomplete'] : undefined
  const target = { service, name, id, tenant: tenant || undefined, revision, assume, allow }
  const fields = (
    <>
      {(['succeeded', 'failed'] as const).map((each) => (
        <label key={each} class="choice">
          <input type="radio" name="outcome" required onChange={() => setAssume(each)} />
          It has {each}
        </label>
      ))}
      {assume === 'succeeded' && (
        <label class="field">
          Its result as JSON, or null if it declares none
          <textarea
            class="mono"
            required
            rows={3}
            value={result}
            onInput={(event) => setResult(event.currentTarget.value)}
          />
        </label>
      )}
      {assume === 'succeeded' && (
        <label class="choice">
          <input type="checkbox" checked={hasWritten} onChange={() => setHasWritten(!hasWritten)} />
          <span>
            If it uses <code>complete</code>, I make those writes myself (<code>incomplete</code>)
          </span>
        </label>
      )}
    </>
  )
  const given = assume === 'succeeded' ? result : undefined
  return (
    <ConfirmDialog
      title="Record the outcome"
      isReasonRequired
      isBlocked={assume === undefined}
      onClose={props.onClose}
      fields={fields}
      send={(reason) => request('POST /api/jobs/retry', { ...target, result: given, reason })}
    >
      The job does not run again, so find out first what has happened. After a success, a worker
      completes it if the result fits, and otherwise parks it again. After a failure, its{' '}
      <code>onFailed</code> runs.
    </ConfirmDialog>
  )
}

function Actions({ job }: { job: JobDetails }) {
  const { service, name, id } = job
  const target = { service, name, id, tenant: job.tenant || undefined }
  return (
    <>
      {job.canRetry && (
        <DialogButton key="retry" label={isNew(job) ? 'Run now' : 'Retry'} class="primary">
          {(onClose) => <RetryDialog job={job} onClose={onClose} />}
        </DialogButton>
      )}
      {job.status === 'parked' && job.errorCode === 'HF_OUTCOME_UNKNOWN' && (
        <DialogButton key="outcome" label="Record an outcome">
          {(onClose) => <OutcomeDialog job={job} onClose={onClose} />}
        </DialogButton>
      )}
      <DismissButton work={job} />
      {job.canCancel && (
        <ConfirmButton
          key="cancel"
          label="Cancel"
          title="Cancel the job"
          class="danger"
          isReasonRequired
          send={(reason) => request('POST /api/jobs/cancel', { ...target, reason })}
        >
          The job {CANCEL_EFFECT}
        </ConfirmButton>
      )}
    </>
  )
}
