/**
 * The badge of a saga. Being stuck or paused matters more than the direction in which it runs.
 */
import type { SagaSummary } from '../../api/types.ts'
import { StatusBadge } from '../../components/badge.tsx'

/** Shows `stuck`, `paused` or the saga's status. */
export function SagaStatus({ saga }: { saga: SagaSummary }) {
  if (saga.stuckReason !== null) return <StatusBadge status="stuck" />
  return <StatusBadge status={saga.isPaused ? 'paused' : saga.status} />
}
