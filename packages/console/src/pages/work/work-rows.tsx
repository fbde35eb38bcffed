/**
 * Lists of jobs and of runs. They are not tables, so that a row can wrap on a phone.
 */
import type { ComponentChildren } from 'preact'
import { useStatus } from '../../api/status.ts'
import type { JobSummary, WorkflowSummary } from '../../api/types.ts'
import { Badge } from '../../components/badge.tsx'
import { Progress } from '../../components/progress.tsx'
import { RelativeTime, ServiceName } from '../../components/values.tsx'
import { capitalize, countOf } from '../../format.ts'
import { REDACTED, workUrl } from './links.tsx'
import { errorClassOf, WorkStatus } from './work-status.tsx'

/** Each row opens its job. */
export function JobRows({ jobs }: { jobs: readonly JobSummary[] }) {
  return (
    <ul class="work-rows" aria-label="Jobs">
      {jobs.map((job) => (
        <Row
          key={workUrl(job)}
          url={workUrl(job)}
          work={job}
          account={job.account}
          atMs={job.enqueuedAtMs}
        >
          {job.error !== null && (
            <p class="text-bad work-error">{job.error === REDACTED ? job.errorCode : job.error}</p>
          )}
          <p class="work-notes muted">
            {job.failures > 0 && <span>{countOf(job.failures, 'failed attempt')}</span>}
            {job.isCanceled && job.status === 'running' && <span>Being canceled</span>}
            {job.isBreakerOpen && <span>Circuit breaker open</span>}
            {job.dueAtMs !== null && (
              <span>
                Due <RelativeTime atMs={job.dueAtMs} />
              </span>
            )}
          </p>
        </Row>
      ))}
    </ul>
  )
}

/** Each row opens its run. */
export function RunRows({ runs }: { runs: readonly WorkflowSummary[] }) {
  return (
    <ul class="work-rows" aria-label="Runs">
      {runs.map((run) => (
        <Row
          key={workUrl(run)}
          url={workUrl({ ...run, isRun: true })}
          work={run}
          account={run.tenant}
          atMs={run.startedAtMs}
        >
          {run.error !== null && (
            <p class={`${errorClassOf(run)} work-error`}>
              {run.error === REDACTED ? run.failureReason : run.error}
            </p>
          )}
          <p class="work-notes muted">
            {run.steps.length > 0 && <span>At {run.steps.join(', ')}</span>}
            {run.events > 0 && <span>{countOf(run.events, 'event')} not taken</span>}
          </p>
        </Row>
      ))}
    </ul>
  )
}

function Row(props: {
  work: JobSummary | WorkflowSummary
  url: string
  account: string
  atMs: number
  children: ComponentChildren
}) {
  const { services } = useStatus()
  const { service, name, id, inputPreview, progress, remark } = props.work
  return (
    <li>
      <div>
        <WorkStatus status={props.work.status} />
      </div>
      <div>
        <p class="truncate">
          <a class="row-link" href={props.url}>
            {name} <span class="mono muted">{id}</span>
          </a>
        </p>
        <p class="row muted">
          {services.length > 1 && <ServiceName name={service} />}
          {props.account && <Badge>{props.account}</Badge>}
          <span class="mono truncate">{inputPreview}</span>
        </p>
      </div>
      <div>
        {remark && <p class="text-warn">{capitalize(remark)}</p>}
        {props.children}
        {progress && <Progress progress={progress} />}
      </div>
      <div class="muted">
        <RelativeTime atMs={props.atMs} />
      </div>
    </li>
  )
}
