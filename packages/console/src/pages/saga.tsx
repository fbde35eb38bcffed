/**
 * One saga: why it waits or how it ended, its timeline, and the operator's actions.
 */
import { request } from '../api/client.ts'
import type { SagaDetails } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { ConfirmButton } from '../components/action-button.tsx'
import { Loaded } from '../components/loaded.tsx'
import { Card, Facts, Page } from '../components/page.tsx'
import { Json, RelativeTime, ServiceName, Time, TraceLink } from '../components/values.tsx'
import { NONE } from '../format.ts'
import { pageUrl, useAddress } from '../router.ts'
import { SagaStatus } from './saga/saga-status.tsx'
import { SagaTimeline } from './saga/saga-timeline.tsx'

/** The address holds the saga's `service`, `name` and `id`. */
export function SagaPage() {
  const { service = '', name = '', id = '' } = useAddress().parameters
  const query = useQuery('GET /api/saga', { service, name, id }, 1_000)
  return (
    <Page
      title={name || 'Saga'}
      parent={{ label: 'Sagas', url: pageUrl('sagas') }}
      description={<span class="mono">{id}</span>}
      actions={query.data && <Actions saga={query.data} />}
    >
      <Loaded query={query}>
        {(saga) => (
          <>
            <Summary saga={saga} />
            <SagaTimeline saga={saga} />
            <div class="columns">
              <Card title="State">
                <div class="card-body">
                  {saga.state === null ? (
                    <p class="muted">This token may not read payloads.</p>
                  ) : (
                    <Json value={saga.state} />
                  )}
                </div>
              </Card>
              <OperatorActions saga={saga} />
            </div>
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Actions({ saga }: { saga: SagaDetails }) {
  const { service, name, id } = saga
  return (
    <>
      {saga.canRetry && (
        <ConfirmButton
          key="retry"
          label="Retry"
          title="Retry now"
          send={(reason) => request('POST /api/saga/retry', { service, name, id, reason })}
        >
          The failing step of <code>{id}</code> runs again now, instead of after its backoff.
        </ConfirmButton>
      )}
      {saga.canCancel && (
        <ConfirmButton
          key="cancel"
          label="Cancel"
          title="Cancel the saga"
          class="danger"
          send={(reason) => request('POST /api/saga/cancel', { service, name, id, reason })}
        >
          Saga <code>{id}</code> stops, and the steps that may have taken effect are compensated in
          reverse order. This cannot be undone.
        </ConfirmButton>
      )}
    </>
  )
}

function Summary({ saga }: { saga: SagaDetails }) {
  const traces = saga.traceIds.map((traceId) => <TraceLink key={traceId} traceId={traceId} />)
  const facts = {
    Service: <ServiceName name={saga.service} />,
    Started: <RelativeTime atMs={saga.startedAtMs} />,
    Updated: <RelativeTime atMs={saga.updatedAtMs} />,
    'Next run': <RelativeTime atMs={saga.wakeAtMs} />,
    Traces: <span class="row wraps">{traces.length > 0 ? traces : NONE}</span>,
  }
  return (
    <Card class="saga-summary">
      <p class="row">
        <SagaStatus saga={saga} />
        <strong>{saga.explanation}</strong>
      </p>
      <Facts facts={facts} isInline />
    </Card>
  )
}

function OperatorActions({ saga }: { saga: SagaDetails }) {
  return (
    <Card title="Operator actions">
      {saga.audit.length === 0 && <p class="card-body muted">No operator has changed this saga.</p>}
      <ul class="list">
        {saga.audit.map(({ atMs, action, actor, detail }) => (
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
