/**
 * One trace: its waterfall, the details of the selected span, and its log lines.
 */
import type { Span, Trace } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { EmptyState } from '../components/empty-state.tsx'
import { Loaded, Notice } from '../components/loaded.tsx'
import { LogTable } from '../components/log-table.tsx'
import { Card, Page } from '../components/page.tsx'
import { CopyButton, Time, TraceLink } from '../components/values.tsx'
import { countOf, formatCount, formatDuration } from '../format.ts'
import { pageUrl, useAddress } from '../router.ts'
import { SpanDetails } from './trace/span-details.tsx'
import { findCause, findRootCause } from './trace/span-tree.ts'
import { Waterfall } from './trace/waterfall.tsx'

/** The address holds the trace's `id`, the selected `span`, and the `edge` whose failure to look for. */
export function TracePage() {
  const { id = '' } = useAddress().parameters
  const query = useQuery('GET /api/trace', { traceId: id }, 3_000)
  const trace = query.data
  const description = trace && (
    <>
      <Time atMs={trace.startAtMs} /> · {formatDuration(trace.durationMs)} ·{' '}
      {countOf(trace.spanCount, 'span')} · {countOf(trace.services.length, 'service')}
    </>
  )
  const actions = (
    <>
      <span class="mono muted">{id.slice(0, 32)}</span>
      <CopyButton text={id} label="Copy the trace ID" />
    </>
  )
  const parent = { label: 'Traces', url: pageUrl('traces') }
  return (
    <Page
      title={trace?.name ?? 'Trace'}
      parent={parent}
      description={description}
      actions={actions}
    >
      {query.status === 404 && trace === undefined ? (
        <EmptyState icon="search" title="This trace is not stored">
          A new trace appears within a few seconds. Otherwise it was not sampled, or newer traces
          have replaced it.
        </EmptyState>
      ) : (
        <Loaded query={query}>{(data) => <TraceView key={id} trace={data} />}</Loaded>
      )}
    </Page>
  )
}

function TraceView({ trace }: { trace: Trace }) {
  const { parameters } = useAddress()
  const { spans, logs, linked } = trace
  const cause = findCause(spans, parameters['edge'])
  const selected = spans.find(({ spanId }) => spanId === parameters['span']) ?? cause ?? spans[0]
  const databaseError = cause && trace.values[cause.spanId]?.databaseError
  return (
    <>
      {cause !== undefined && (
        <Cause
          span={cause}
          rootCause={
            typeof databaseError === 'string' ? databaseError : findRootCause(spans, logs, cause)
          }
        />
      )}
      {trace.spanCount > spans.length && (
        <Notice tone="warn">Only the first {formatCount(spans.length)} spans are shown.</Notice>
      )}
      <div class="trace-page">
        <Waterfall trace={trace} selected={selected} />
        {selected !== undefined && <SpanDetails trace={trace} span={selected} />}
      </div>
      {logs.length > 0 && (
        <Card title={`Logs (${logs.length})`} class="trace-logs">
          <div class="scrolls">
            <LogTable lines={logs} empty={null} />
          </div>
        </Card>
      )}
      {linked.length > 0 && (
        <p class="row wraps muted">
          Linked traces:
          {linked.map(({ traceId, name }) => (
            <span key={traceId}>
              {name} <TraceLink traceId={traceId} />
            </span>
          ))}
        </p>
      )}
    </>
  )
}

function Cause({ span, rootCause }: { span: Span; rootCause: string | null }) {
  const { urlWith } = useAddress()
  const outcome = span.attributes['holdfast.outcome']
  return (
    <div class="notice bad cause">
      <strong>First failure</strong>
      <span>
        <a href={urlWith({ span: span.spanId })}>{span.name}</a> in {span.service} failed with{' '}
        <code>{String(span.attributes['error.type'] ?? 'an error')}</code> after{' '}
        {formatDuration(span.durationMs)}.{outcome === 'unknown' && ' It may have taken effect.'}
        {rootCause !== null && <span class="root-cause mono">{rootCause}</span>}
      </span>
    </div>
  )
}
