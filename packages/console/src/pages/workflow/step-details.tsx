/**
 * What a step has left behind: its result, its errors and its children.
 */
import type { WorkflowStep } from '../../api/types.ts'
import { RelativeTime } from '../../components/values.tsx'
import { countOf, formatCount } from '../../format.ts'
import { Attempts } from '../work/attempts.tsx'
import { REDACTED, workUrl } from '../work/links.tsx'
import { StoredValue } from '../work/payloads.tsx'
import { EffectBadge, WorkStatus } from '../work/work-status.tsx'

/** The lines below a step's bar. */
export function StepDetails({ service, step }: { service: string; step: WorkflowStep }) {
  const { setback, note, dueAtMs, result, event, history, children } = step
  const attempts = history.at(-1)?.attempt
  return (
    <div class="step-details">
      {step.effectText !== undefined && (
        <p>
          <EffectBadge {...step} />
        </p>
      )}
      {setback !== undefined && (
        <p class={setback.failures === 0 ? '' : 'text-bad'}>
          {setback.failures === 0 ? 'Delayed' : countOf(setback.failures, 'failed attempt')}:{' '}
          {setback.error}
          {setback.retryAtMs !== undefined && (
            <span class="muted">
              {' '}
              · next attempt <RelativeTime atMs={setback.retryAtMs} />
            </span>
          )}
        </p>
      )}
      {dueAtMs !== undefined && (
        <p class="muted">
          {step.kind === 'wait' ? 'Times out' : 'Ends'} <RelativeTime atMs={dueAtMs} />
        </p>
      )}
      {note !== undefined && note !== REDACTED && <p class="muted">{note}</p>}
      {result !== undefined && (
        <StoredValue label={event ? `Event ${event}` : 'Result'} text={result} />
      )}
      {children !== undefined && <Children service={service} summary={children} />}
      {attempts !== undefined && (
        <details>
          <summary>{countOf(attempts, 'unsuccessful attempt')}</summary>
          <Attempts history={history} />
        </details>
      )}
    </div>
  )
}

function Children({
  service,
  summary,
}: {
  service: string
  summary: NonNullable<WorkflowStep['children']>
}) {
  const { items, unfinished, completed, failed, isPartial } = summary
  const rows = (shown: typeof items) => (
    <ul class="step-children">
      {shown.map((child) => (
        <li key={child.id} class="row wraps">
          <WorkStatus status={child.status} />
          <a href={workUrl({ service, ...child })}>
            {child.name} <span class="mono">{child.id}</span>
          </a>
          <EffectBadge {...child} />
          {child.attempts > 0 && (
            <span class="muted">{countOf(child.attempts, 'unsuccessful attempt')}</span>
          )}
          {child.error !== null && <span class="text-bad">{child.error}</span>}
        </li>
      ))}
    </ul>
  )
  if (items.length <= 1) return rows(items)
  const others = items.filter(({ error }) => error === null)
  return (
    <>
      <p>
        {isPartial && 'At least '}
        {formatCount(completed)} completed, {formatCount(unfinished)} unfinished and{' '}
        {formatCount(failed)} ended otherwise.
        {items.length < completed + unfinished + failed && ` Only ${items.length} are listed.`}
      </p>
      {rows(items.filter(({ error }) => error !== null))}
      {others.length > 0 && (
        <details>
          <summary>Children without an error</summary>
          {rows(others)}
        </details>
      )}
    </>
  )
}
