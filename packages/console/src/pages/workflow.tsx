/**
 * One workflow: why it waits or how it ended, its timeline, and the operator's actions.
 */
import { request } from '../api/client.ts'
import type { WorkflowDetails } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { ConfirmButton } from '../components/action-button.tsx'
import { Loaded } from '../components/loaded.tsx'
import { Card, Facts, Page } from '../components/page.tsx'
import { Json, RelativeTime, ServiceName, Time, TraceLink } from '../components/values.tsx'
import { NONE } from '../format.ts'
import { pageUrl, useAddress } from '../router.ts'
import { WorkflowStatus } from './workflow/workflow-status.tsx'
import { WorkflowTimeline } from './workflow/workflow-timeline.tsx'

/** The address holds the workflow's `service`, `name` and `id`. */
export function WorkflowPage() {
  const { service = '', name = '', id = '' } = useAddress().parameters
  const query = useQuery('GET /api/workflow', { service, name, id }, 1_000)
  return (
    <Page
      title={name || 'Workflow'}
      parent={{ label: 'Workflows', url: pageUrl('workflows') }}
      description={<span class="mono">{id}</span>}
      actions={query.data && <Actions workflow={query.data} />}
    >
      <Loaded query={query}>
        {(workflow) => (
          <>
            <Summary workflow={workflow} />
            <WorkflowTimeline workflow={workflow} />
            <div class="columns">
              <Card title="State">
                <div class="card-body">
                  {workflow.state === null ? (
                    <p class="muted">This token may not read payloads.</p>
                  ) : (
                    <Json value={workflow.state} />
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

function Actions({ workflow }: { workflow: WorkflowDetails }) {
  const { service, name, id } = workflow
  return (
    <>
      {workflow.canRetry && (
        <ConfirmButton
          key="retry"
          label="Retry"
          title="Retry now"
          send={(reason) => request('POST /api/workflow/retry', { service, name, id, reason })}
        >
          The failing step of <code>{id}</code> runs again now, instead of after its backoff.
        </ConfirmButton>
      )}
      {workflow.canCancel && (
        <ConfirmButton
          key="cancel"
          label="Cancel"
          title="Cancel the workflow"
          class="danger"
          send={(reason) => request('POST /api/workflow/cancel', { service, name, id, reason })}
        >
          Workflow <code>{id}</code> stops, and the steps that may have taken effect are compensated
          in reverse order. This cannot be undone.
        </ConfirmButton>
      )}
    </>
  )
}

function Summary({ workflow }: { workflow: WorkflowDetails }) {
  const traces = workflow.traceIds.map((traceId) => <TraceLink key={traceId} traceId={traceId} />)
  const facts = {
    Service: <ServiceName name={workflow.service} />,
    Started: <RelativeTime atMs={workflow.startedAtMs} />,
    Updated: <RelativeTime atMs={workflow.updatedAtMs} />,
    'Next run': <RelativeTime atMs={workflow.wakeAtMs} />,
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
        <p class="card-body muted">No operator has changed this workflow.</p>
      )}
      <ul class="list">
        {workflow.audit.map(({ atMs, action, actor, detail }) => (
          <li key={`${atMs} ${action}`}>
            <Time atMs={atMs} />
            <div>
              <strong>{action}</strong> by {actor}
              <p class="muted">{detail}</p>
            </div>
          </li>
        ))}
      </ul>
    </Card>
  )
}
