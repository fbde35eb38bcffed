/**
 * One run: why it waits or how it ended, its timeline, and the operator's actions.
 */
import type { WorkflowDetails } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { Loaded } from '../components/loaded.tsx'
import { Card, Facts, Page } from '../components/page.tsx'
import { Progress } from '../components/progress.tsx'
import { Json, RelativeTime, ServiceName, Time, TraceLink } from '../components/values.tsx'
import { NONE } from '../format.ts'
import { pageUrl, useAddress } from '../router.ts'
import { WorkflowActions } from './workflow/workflow-actions.tsx'
import { WorkflowStatus } from './workflow/workflow-status.tsx'
import { WorkflowTimeline } from './workflow/workflow-timeline.tsx'

/** The address holds the run's `service`, `name` and `id`. */
export function WorkflowPage() {
  const { service = '', name = '', id = '' } = useAddress().parameters
  const query = useQuery('GET /api/workflow', { service, name, id }, 1_000)
  return (
    <Page
      title={name || 'Workflow'}
      parent={{ label: 'Workflows', url: pageUrl('workflows') }}
      description={<span class="mono">{id}</span>}
      actions={query.data && <WorkflowActions workflow={query.data} />}
    >
      <Loaded query={query}>
        {(workflow) => (
          <>
            <Summary workflow={workflow} />
            {workflow.timeline.length > 0 && <WorkflowTimeline workflow={workflow} />}
            <div class="columns">
              <Card title="Input and result">
                <div class="card-body">
                  {workflow.payloads === null ? (
                    <p class="muted">This token may not read payloads.</p>
                  ) : (
                    <Json value={workflow.payloads} />
                  )}
                </div>
              </Card>
              <OperatorActions workflow={workflow} />
            </div>
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Summary({ workflow }: { workflow: WorkflowDetails }) {
  const { service, parent, progress } = workflow
  const traces = workflow.traceIds.map((traceId) => <TraceLink key={traceId} traceId={traceId} />)
  const facts = {
    Service: <ServiceName name={service} />,
    Started: <RelativeTime atMs={workflow.startedAtMs} />,
    Due: <RelativeTime atMs={workflow.wakeAtMs} />,
    ...(progress && { Progress: <Progress progress={progress} /> }),
    ...(parent && {
      Parent: (
        <a href={pageUrl('workflow', { service, ...parent })}>
          {parent.name} {parent.id}
        </a>
      ),
    }),
    Traces: <span class="row wraps">{traces.length > 0 ? traces : NONE}</span>,
  }
  return (
    <Card class="workflow-summary">
      <p class="row">
        <WorkflowStatus workflow={workflow} />
        <strong>{workflow.explanation}</strong>
      </p>
      <Facts facts={facts} isInline />
    </Card>
  )
}

function OperatorActions({ workflow }: { workflow: WorkflowDetails }) {
  return (
    <Card title="Operator actions">
      {workflow.audit.length === 0 && (
        <p class="card-body muted">No operator has changed this run.</p>
      )}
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
