/**
 * The unsuccessful attempts of a job or a step, newest first.
 */
import type { FailedAttempt } from '../../api/types.ts'
import { Badge } from '../../components/badge.tsx'
import { countOf, formatDuration } from '../../format.ts'
import { TraceLink } from '../../components/values.tsx'
import { Moment, REDACTED } from './links.tsx'

/** The newest stack is open. */
export function Attempts({ history }: { history: readonly FailedAttempt[] }) {
  const newest = history.findLast(({ stack }) => stack !== undefined)
  const rows = history.map((record, index) => {
    const { attempt, startedAtMs, durationMs, code, message, stack, worker, release, traceId } =
      record
    const missing = attempt - (history[index - 1]?.attempt ?? 0) - 1
    return (
      <li key={`${attempt} ${startedAtMs}`}>
        <div class="row wraps">
          <strong>Attempt {attempt}</strong>
          <Moment atMs={startedAtMs} />
          {record.batchLimit !== undefined && <Badge>split its batch, not counted</Badge>}
          {release && <Badge>release {release}</Badge>}
          <span class="muted">
            {[
              code,
              durationMs !== undefined && `after ${formatDuration(durationMs)}`,
              worker && `on ${worker}`,
            ]
              .filter(Boolean)
              .join(' ')}
          </span>
          {traceId && <TraceLink traceId={traceId} />}
        </div>
        {message !== REDACTED && (
          <p class={code === 'HF_RETRY_REQUESTED' ? 'muted' : 'text-bad'}>{message}</p>
        )}
        {stack && stack !== REDACTED && (
          <details open={record === newest}>
            <summary>Stack</summary>
            <pre class="code" tabIndex={0}>
              {stack.split('\n').map((frame, line) => (
                <div key={line} class={/node_modules|node:/.test(frame) ? 'muted' : ''}>
                  {frame.trim()}
                </div>
              ))}
            </pre>
          </details>
        )}
        {missing > 0 && (
          <p class="muted">Not kept: {countOf(missing, 'attempt')} before this one.</p>
        )}
      </li>
    )
  })
  return <ol class="attempts">{rows.toReversed()}</ol>
}
