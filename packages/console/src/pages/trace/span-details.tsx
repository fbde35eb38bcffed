/**
 * The timing, attributes and links of the selected span.
 */
import type { Span, SpanValues, Trace } from '../../api/types.ts'
import { StatusBadge } from '../../components/badge.tsx'
import { Card, Facts } from '../../components/page.tsx'
import { Json, ServiceName, TraceLink } from '../../components/values.tsx'
import { formatDuration, formatEdge } from '../../format.ts'
import { pageUrl } from '../../router.ts'
import { hasOutcome, Outcome, outcomeOf } from './outcome.tsx'
import { remainingMs } from './span-tree.ts'

const VALUE_TITLES: readonly (readonly [keyof SpanValues, string])[] = [
  ['databaseError', 'PostgreSQL error'],
  ['parameters', 'Parameters'],
  ['input', 'Input'],
  ['output', 'Output'],
  ['user', 'User'],
]

/** Each attribute links to the other traces that have the same value. */
export function SpanDetails({ trace, span }: { trace: Trace; span: Span }) {
  const { edge, links } = span
  const { 'error.type': error, 'holdfast.outcome': outcome } = span.attributes
  const leftMs = remainingMs(span)
  const facts = {
    ...(error !== undefined && { Error: <span class="mono text-bad">{error}</span> }),
    ...(outcome !== undefined && { Outcome: outcome }),
    Service: <ServiceName name={span.service} />,
    Kind: span.kind,
    Start: `+${formatDuration(span.startAtMs - trace.startAtMs)}`,
    Duration: formatDuration(span.durationMs),
    ...(leftMs !== null && { Deadline: `${formatDuration(leftMs)} left at the start` }),
    ...(edge !== null && { Edge: <a href={pageUrl('map', { edge })}>{formatEdge(edge)}</a> }),
    ...(links.length > 0 && {
      Links: (
        <span class="row wraps">
          {links.map((link) => (
            <TraceLink key={link.spanId} traceId={link.traceId} spanId={link.spanId} />
          ))}
        </span>
      ),
    }),
  }
  const result = outcomeOf(span)
  const status = hasOutcome(result) ? <Outcome {...result} /> : <StatusBadge status={span.status} />
  const values = trace.values[span.spanId] ?? {}
  return (
    <Card title={span.name} actions={status} class="span-details">
      <div class="card-body stack scrolls" tabIndex={0}>
        <Facts facts={facts} />
        {VALUE_TITLES.filter(([name]) => name in values).map(([name, title]) => (
          <div key={name} class="span-value">
            <h3 class="eyebrow">{title}</h3>
            {name === 'databaseError' ? (
              <p class="mono text-bad">{String(values[name])}</p>
            ) : (
              <Json value={values[name]} />
            )}
          </div>
        ))}
        <h3 class="eyebrow">Attributes</h3>
        <dl class="attributes">
          {Object.entries(span.attributes).map(([key, value]) => (
            <div key={key}>
              <dt>{key}</dt>
              <dd>
                <a
                  href={pageUrl('traces', { attribute: `${key}=${value}` })}
                  title="Find traces with this value"
                >
                  {String(value) || '""'}
                </a>
              </dd>
            </div>
          ))}
        </dl>
      </div>
    </Card>
  )
}
