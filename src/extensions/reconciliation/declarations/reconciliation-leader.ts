/**
 * Turns a reconciliation into the leader that runs it.
 */
import type { Duration } from '../../../core/base/time/duration.ts'
import { type Leader, leader } from '../../leaders/declarations/leader.ts'
import { listOperations, type Reconciliation } from './reconciliation.ts'

/** How often the leader checks whether a comparison is due or an operator has requested one. */
const POLL_MS_MAX = 10_000

/** Returns the leader that runs a reconciliation. The host supplies its prepare phase. */
export function toLeader(reconciliation: Reconciliation): Leader {
  const { name, everyMs, graceMs, timeout, location } = reconciliation
  const every: Duration = `${Math.min(everyMs, graceMs, POLL_MS_MAX)}ms`
  const uses = listOperations(reconciliation)
  const declared = leader(`reconcile.${name}`, { every, timeout, uses }, () => undefined)
  return { ...declared, location, reconciliation }
}
