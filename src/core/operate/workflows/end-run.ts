/**
 * Cancels, abandons, dismisses or erases one run.
 */
import type { Operator } from '../../db/audit.ts'
import { CANCEL_SQL } from '../../queue/transitions.ts'
import type { CancelWorkflowResult } from '../../model/workflows/workflow-client.ts'
import type { Executor } from '../../db/connection.ts'
import { ERASE_SQL } from '../jobs/changes.ts'
import { eraseKeysSql } from '../erasure/erase-keys.ts'
import { DISMISS_SQL } from '../../jobs/expiry.ts'
import { HAS_MISSED_SLOTS_SQL } from '../../jobs/missed-slots.ts'
import type { Store } from '../../jobs/store.ts'
import { readChildEffects } from './child-effects.ts'
import { cancelRun } from '../../workflows/cancel-run.ts'
import { lockLevels, readTree } from '../repairs/repair-store.ts'
import { hasRunEnded } from '../repairs/repair.ts'
import type { Entry } from '../../workflows/states.ts'
import { effectsOf } from './step-effects.ts'
import { toJournal, toOutline, writeCheckpoint } from '../../workflows/stored-journal.ts'
import { abandonDescendants, CANCELED_BY_PARENT } from '../../workflows/tree.ts'
import { alreadyEnded, notFound, refuse, type RunName } from './run-refusals.ts'
import { changeRun, HAS_NAME, lockUnfinished, type RunTarget } from './change-run.ts'
import { placeOfKey } from '../../encryption/values.ts'

/** The result of a cancellation. A status means that the run had already stopped going forward. */
export type OperatorCancelResult =
  | Exclude<CancelWorkflowResult, 'not-found'>
  | 'compensating'
  | 'compensated'
  | 'failed'

/**
 * Cancels a run and its descendants. For a run that has already failed, that only gives a later repair
 * the risk `canceled`.
 *
 * @throws HF_USAGE if it has completed or was abandoned.
 */
export function cancelSelectedRun(
  store: Store,
  run: RunTarget,
  operator?: Operator,
): Promise<OperatorCancelResult> {
  return changeRun<OperatorCancelResult>(store, run, operator, {
    lockChildren: lockUnfinished,
    async apply(_query, { key, status, cancelReason }, tx) {
      if (status === 'completed' || status === 'abandoned') throw alreadyEnded(run, status)
      const result = await cancelRun(
        tx.executor,
        key,
        `Canceled by ${operator?.actor ?? 'the application'}${operator?.reason ? `: ${operator.reason}` : ''}`,
      )
      if (result === 'not-found') throw notFound(run)
      const isNew = cancelReason === null || cancelReason.startsWith(CANCELED_BY_PARENT)
      return [status === 'running' ? result : status, isNew ? 'cancel' : undefined]
    },
  })
}

/** What is left of a run that was abandoned. */
export interface AbandonedRun {
  /** The steps whose effect stands or is unknown. */
  readonly steps: readonly string[]
  /** The number of unfinished runs and jobs among its descendants, which have ended with it. */
  readonly children: number
}

/** Ends a run and its descendants, without running or compensating anything more. */
export function abandonRun(
  store: Store,
  run: RunTarget,
  operator: Operator,
): Promise<AbandonedRun> {
  return changeRun<AbandonedRun>(store, run, operator, {
    lockChildren: lockUnfinished,
    async apply(query, row) {
      if (hasRunEnded(row)) throw alreadyEnded(run, row.status)
      const { rowCount } = await query(
        `update hf.job set ${CANCEL_SQL} where ${HAS_NAME} and not ${HAS_MISSED_SLOTS_SQL}`,
        [run.name, run.id],
      )
      if (rowCount === 0)
        throw refuse(
          run,
          'has not started, and stands for missed occurrences',
          'Cancel it. The later occurrences then become a failed run, which you can dismiss.',
        )
      const journal = toOutline(row.checkpoint, row.archive)
      const children = await abandonDescendants(query, journal)
      const { steps } = await readChildEffects(query, journal.entries)
      const isUnsettled = (entry: Entry): boolean =>
        entry.mayStand !== true && effectsOf(entry, steps).includes('unknown')
      if (row.parent !== null && journal.entries.some(isUnsettled)) {
        const whole = toJournal(row.checkpoint, row.archive, placeOfKey(store.keyring, row.key))
        whole.setHeader({ hasUnsettled: true })
        await query(`update hf.job set checkpoint = $3::text::json where ${HAS_NAME}`, [
          run.name,
          run.id,
          writeCheckpoint(whole),
        ])
      }
      const remaining = journal.entries
        .filter((each) =>
          effectsOf(each, steps).some((effect) => effect === 'stands' || effect === 'unknown'),
        )
        .toSorted((one, other) => one.position - other.position)
      return [{ steps: remaining.map(({ name }) => name), children }, 'abandon']
    },
  })
}

/** Dismisses the failure of a run, which begins its retention. @throws HF_USAGE if it has none that counts. */
export function dismissRun(
  store: Store,
  run: RunTarget & { readonly isDryRun?: boolean },
  operator?: Operator,
): Promise<void> {
  return changeRun<void>(store, run, operator, {
    lockChildren: async () => {},
    async apply(query, row) {
      if (!hasRunEnded(row)) throw refuse(run, 'has not ended', 'Repair it or cancel it.')
      if (!row.canDismiss)
        throw refuse(
          run,
          'has no failure to dismiss',
          'It has not failed, or was already dismissed, canceled or erased.',
        )
      if (run.isDryRun === true) return [undefined, undefined]
      await query(`update hf.job set ${DISMISS_SQL} where ${HAS_NAME}`, [run.name, run.id])
      return [undefined, 'dismiss']
    },
  })
}

/**
 * Erases an ended run after its copies. If `eraseCopies` returns a reason instead, this returns it and changes nothing.
 *
 * @throws HF_USAGE if anything may still need the run's payloads.
 */
export function eraseRun(
  store: Store,
  run: RunTarget,
  eraseCopies: (executor: Executor) => Promise<string | undefined>,
): Promise<string | undefined> {
  return changeRun<string | undefined>(store, run, undefined, {
    // A repair locks these children first too, so the two cannot deadlock.
    lockChildren: async (query, row) =>
      hasRunEnded(row) && lockLevels(query, (await readTree(query, row, { locks: false })).levels),
    async apply(query, row, tx) {
      const hasEnded = hasRunEnded(row) && !row.isHeld
      if (!hasEnded && row.cancelReason !== null)
        throw refuse(
          run,
          'is canceled, but has not ended',
          'Commit the cancellation, wait until a worker has ended the run, and then erase it.',
        )
      if (!hasEnded)
        throw refuse(run, 'has not ended', 'Wait until it has. To end it sooner, cancel it first.')
      if (row.isNeeded)
        throw refuse(run, 'is still needed by its parent', 'Erase that run when it has ended.')
      const reason = await eraseCopies(tx.executor)
      if (reason !== undefined) return [reason, undefined]
      await query(eraseKeysSql(`hf.job where ${HAS_NAME}`), [run.name, run.id])
      await query(
        `update hf.job set ${ERASE_SQL} where ${HAS_NAME} returning hf.delete_run(id)::text`,
        [run.name, run.id],
      )
      return [undefined, undefined]
    },
  })
}

/** Deletes the events that were sent to a run that has not started. Returns false if there is no such run. */
export function eraseEarlyEvents(store: Store, { name, id }: RunName): Promise<boolean> {
  const text = `delete from hf.job where ${HAS_NAME} and status = 'unmatched' returning hf.delete_run(id)::text`
  return store.transact(async (tx) => {
    const { rows } = await (tx.byIndex ?? tx.executor).query(text, [name, id])
    return rows.length > 0
  })
}
