/**
 * Formats the reasons for which a job or a run waits.
 */
import { escapeText } from '../core/base/errors/escape.ts'
import { formatTimestamp } from '../core/base/world/timestamp.ts'
import type { WaitReason } from '../core/operate/search/wait-reasons.ts'
import { paint } from './output.ts'

/** Returns the lines of a section, or none if there is no reason. */
export function formatWaits(reasons: readonly WaitReason[]): readonly string[] {
  if (reasons.length === 0) return []
  const lines = reasons.map(({ text, jobId, untilMs }) =>
    [text, jobId, untilMs && `(until ${formatTimestamp(untilMs)})`].filter(Boolean).join('  '),
  )
  return ['', paint('bold', 'Why it waits'), ...lines.map((line) => `  ${escapeText(line)}`)]
}
