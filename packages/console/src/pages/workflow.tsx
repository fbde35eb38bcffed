/**
 * One run: why it waits or how it ended, its timeline, and the operator's actions.
 */
import { useStatus } from '../api/status.ts'
import type { WorkflowDetails } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { Loaded } from '../components/loaded.tsx'
import { Card, Facts, Page } from '../components/page.tsx'
import { Pager } from '../components/pager.tsx'
import { Progress } from '../components/progress.tsx'
import { ServiceName, Time, TraceLink } from '../components/values.tsx'
import { formatDuration } from '../format.ts'
import { pageUrl, useAddress } from '../router.ts'
import { Attempts } from './work/attempts.tsx'
import { FullId, Moment, SearchLink, workUrl } from './work/links.tsx'
import { Payloads, StoredValue } from './work/payloads.tsx'
import { WaitReasons } from './work/wait-reasons.tsx'
import { errorClassOf, WorkStatus } from './work/work-status.tsx'
import { WorkflowActions } from './workflow/workflow-actions.tsx'
import { WorkflowTimeline } from './workflow/workflow-timeline.tsx'

/** The address holds the run's `service`, `name` and `id`, and the `cursor` of a page of its steps. */
export function WorkflowPage() {
  const { services } = useStatus()
  const { service = services[0] ?? '', name = '', id = '', cursor } = useAddress().parameters
  const query = useQuery('GET /api/workflow', { service, name, id, before: cursor })
  return (
    <Page
      title={name || 'Workflow'}
      parent={{ label: 'Workflows', url: pageUrl('workflows') }}
      description={<FullId id={id} />}
      actions={query.data && <WorkflowActions workflow={query.data} />}
    >
      <Loaded query={query}>
        {(workflow) => (
          <>
            <Summary workflow={workflow} />
            <WaitReasons work={workflow} />
            {workflow.timeline.length > 0 && <WorkflowTimeline workflow={workflow} />}
            {workflow.isPaged && (
              <Pager next={workflow.olderBefore?.toString() ?? null}>
                Every page also has the steps that are in progress or in doubt.
              </Pager>
            )}
            {workflow.history.length > 0 && (
              <Card title="Unsuccessful attempts outside any step">
                <Attempts history={workflow.history} />
              </Card>
            )}
            {workflow.pendingEvents.length > 0 && <PendingEvents workflow={workflow} />}
            <Payloads payloads={workflow.payloads} />
            {workflow.audit.length > 0 && <OperatorActions workflow={workflow} />}
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Summary({ workflow }: { workflow: WorkflowDetails }) {
  const { services } = useStatus()
  const { service, name, parent, progress, tenant, key, cycle, startedAtMs, endedAtMs } = workflow
  const traceIds = new Set([workflow.traceId || [], workflow.traceIds].flat())
  const traces = [...traceIds].map((traceId) => <TraceLink key={traceId} traceId={traceId} />)
  const errors = new Set([workflow.cause, endedAtMs === null ? workflow.error : null])
  const facts = {
    Workflow: <a href={pageUrl('queue', { service, name: `workflow:${name}` })}>{name}</a>,
    ...(services.length > 1 && { Service: <ServiceName name={service} /> }),
    ...(tenant && { Tenant: <SearchLink text={tenant} /> }),
    ...(key && { Key: <SearchLink text={key} /> }),
    Started: <Moment atMs={startedAtMs} />,
    ...(endedAtMs !== null && { Duration: formatDuration(endedAtMs - startedAtMs) }),
    ...(cycle > 0 && { Cycle: cycle + 1 }),
    ...(progress && { Progress: <Progress progress={progress} /> }),
    ...(parent && {
      'Started by': (
        <a href={workUrl({ service, ...parent, isRun: true })}>
          {parent.name} {parent.id}
        </a>
      ),
    }),
    ...(traces.length > 0 && { Traces: <span class="row wraps">{traces}</span> }),
  }
  return (
    <Card class="work-summary">
      <p class="row">
        <WorkStatus status={workflow.status} />
        <strong>{workflow.explanation}</strong>
      </p>
      {[...errors].map(
        (error) =>
          error && (
            <p key={error} class={errorClassOf(workflow)}>
              {error}
            </p>
          ),
      )}
      <Facts facts={facts} isInline />
    </Card>
  )
}

function PendingEvents({ workflow }: { workflow: WorkflowDetails }) {
  return (
    <Card title="Events that no wait has taken">
      <ul class="list">
        {workflow.pendingEvents.map(({ number, receivedAtMs, type, payload }) => (
          <li key={number}>
            <Time atMs={receivedAtMs} />
            <StoredValue label={type} text={payload} />
          </li>
        ))}
      </ul>
    </Card>
  )
}

function OperatorActions({ workflow }: { workflow: WorkflowDetails }) {
  return (
    <Card title="Operator actions">
      <ul class="list">
        {workflow.audit.map(({ atMs, action, actor, reason }) => (
          <li key={`${atMs} ${action}`}>
            <Time atMs={atMs} />
            <div>
              <strong>{action}</strong> by {actor}
              <p class="muted">{reason}</p>
            </div>
          </li>
        ))}
      </ul>
    </Card>
  )
}
