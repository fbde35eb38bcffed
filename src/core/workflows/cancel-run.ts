/**
 * Cancels a run and its descendants, in a transaction that the caller has opened.
 */
import type { Executor } from '../db/connection.ts'
import { toStoredText } from '../runtime/background/stored-values.ts'
import type { CancelWorkflowResult } from '../model/workflows/workflow-client.ts'
import { RETAIN_CANCELED_SQL } from '../jobs/expiry.ts'
import { PHASE_SQL, type RunPhase } from './status.ts'
import type { PivotState } from './states.ts'
import {
  cancelDescendants,
  cancelSql,
  lockDescendants,
  type Query,
  readDescendants,
  STEP_KEYS_SQL,
} from './tree.ts'
import { HAS_KEY, IS_VISIBLE, type RunKey } from './run-access.ts'

/** A cancellation leaves a tree with more unfinished runs to the worker, whose transaction may take longer. */
const DESCENDANTS_CANCELED_MAX = 1_000

/** Selects the keys of the steps that have started the children of the run in $1, $2 and $3. */
const SELECT_STEP_KEYS = `
  select step.key
  from hf.job as job, lateral (${STEP_KEYS_SQL}) as step
  where ${HAS_KEY}`

/** Requests the compensation of a run and its descendants. `reason` becomes the message of its failure. */
export async function cancelRun(
  executor: Executor,
  key: RunKey,
  reason: string,
): Promise<CancelWorkflowResult> {
  const query: Query = (text, params) => executor.query(text, params)
  const readTree = async () => {
    const { rows } = await query<{ key: string }>(SELECT_STEP_KEYS, key)
    return readDescendants(
      query,
      rows.map((each) => each.key),
    )
  }
  // Descendants are locked before the run (children-are-locked-first in `tree.ts`), which can start more of them until
  // it is locked too.
  const known = await readTree()
  const isLeftToWorker = known.unfinished > DESCENDANTS_CANCELED_MAX
  if (known.pivot === undefined && !isLeftToWorker) await lockDescendants(query, known)
  const {
    rows: [run],
  } = await query<{ status: RunPhase; pivot: PivotState | null; holdsChildren: string | null }>(
    `select ${PHASE_SQL} as status, checkpoint->>'pivot' as pivot,
       checkpoint->>'holdsChildren' as "holdsChildren"
     from hf.job as job
     where ${HAS_KEY}
       and ${IS_VISIBLE}
     for no key update`,
    key,
  )
  if (run === undefined) return 'not-found'
  if (run.status === 'completed' || run.status === 'abandoned') return 'too-late'
  // A run that has already failed records the cancellation too, so that a bulk repair does not bring it back.
  await query(
    `update hf.job as job set ${cancelSql('$4')}, ${RETAIN_CANCELED_SQL} where ${HAS_KEY}`,
    [...key, toStoredText(reason)],
  )
  if (run.status !== 'running') return 'canceled'
  if (run.pivot === 'passed' || known.pivot === 'passed') return 'too-late'
  if (run.pivot === 'sent' || known.pivot === 'sent' || isLeftToWorker) return 'pending'
  const holdsChildren = run.holdsChildren !== 'false'
  const { pivot } = await cancelDescendants(query, await readTree(), { holdsChildren })
  if (pivot === undefined) return 'canceled'
  return pivot === 'sent' ? 'pending' : 'too-late'
}
