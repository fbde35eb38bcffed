/**
 * Says whether a backlog is shrinking.
 */
import type { QueueOverview } from '../../api/types.ts'
import { formatDecimal, formatDuration } from '../../format.ts'

/** Work that starts this soon is no backlog, whatever its number does. */
const PROMPT_MS = 5_000

/** False for a subscription, which has no counts of the last hour and no trend. */
export const hasStatistics = ({ lastHour }: QueueOverview): boolean => lastHour.arrived.length > 0

/** It renders nothing for an empty backlog, unless the name is paused. */
export function BacklogTrend({ queue }: { queue: QueueOverview }) {
  const { backlog, ageMs, isPaused } = queue
  const { count, isCapped, perMinute } = backlog
  if (isPaused) return <span class="text-warn">paused</span>
  if (count === 0) return null
  if (ageMs < PROMPT_MS) return <span class="muted">just arrived</span>
  if (!hasStatistics(queue)) return null
  if (perMinute === 0) return <span class="text-warn">not shrinking</span>
  if (perMinute > 0) return <span class="text-warn">growing by {formatDecimal(perMinute)}/min</span>
  const rest = isCapped
    ? ` by ${formatDecimal(-perMinute)}/min`
    : `, about ${formatDuration((count / -perMinute) * 60_000)} left`
  return <span class="text-good">shrinking{rest}</span>
}
