/**
 * Formats the unsuccessful attempts of a job, a step or an event. Stored text is escaped.
 */
import { escapeText } from '../core/base/errors/escape.ts'
import { formatTimestamp } from '../core/base/world/timestamp.ts'
import type { AttemptRecord } from '../core/queue/history.ts'
import { plural } from './format.ts'
import { paint } from './output.ts'

/** Returns the lines of a section, or none if the history is empty. A repeated stack is left out. */
export function formatHistory(
  history: readonly AttemptRecord[] = [],
  title = 'Unsuccessful attempts',
): readonly string[] {
  if (history.length === 0) return []
  const lines = history.flatMap((record, index) => {
    const { attempt, startedAtMs, durationMs, code, message, stack, worker, release, traceId } =
      record
    const previous = history[index - 1]
    const missing = attempt - (previous?.attempt ?? 0) - 1
    const facts = [
      `#${attempt}`,
      formatTimestamp(startedAtMs),
      durationMs !== undefined && `${durationMs} ms`,
      code,
      record.batchLimit !== undefined && 'split its batch, not counted',
      worker && `on ${worker}`,
      release && `release ${release}`,
      traceId && `trace ${traceId}`,
    ]
    const frames = stack === undefined || stack === previous?.stack ? [] : stack.split('\n')
    return [
      ...(missing > 0 ? [paint('dim', `(${plural(missing, 'attempt')} not kept)`)] : []),
      escapeText(facts.filter(Boolean).join('  ')),
      `  ${paint('red', escapeText(message))}`,
      ...frames.map((frame) => `  ${paint('dim', escapeText(frame))}`),
    ]
  })
  return ['', paint('bold', escapeText(title)), ...lines.map((line) => `  ${line}`)]
}
