/**
 * How a parked run is recognized. The queue's status is not enough, because such a run is briefly `ready` and `running`
 * each time it is offered to a worker.
 */

/** The start of the reason that is stored when a run is parked because of a misfit. */
export const CANNOT_CONTINUE = 'This release cannot continue the run. '

/**
 * True for a row of `hf.job` from when its run is parked until a worker continues it or an operator retries it.
 *
 * A save that parks a run notes its own number in the checkpoint. The reason identifies the misfits that are
 * parked without such a save.
 */
export const IS_PARKED_SQL: string = `(case
  when status = 'parked' then true
  when status not in ('ready', 'running') or error is null or run_id is null then false
  else starts_with(error, '${CANNOT_CONTINUE}') or checkpoint->>'parkedBySave' is not distinct from commits::text
end)`

/** True for a parked run that no worker is about to look at, as one is after a cancellation or a deploy. */
export const STAYS_PARKED_SQL = `(run_id is not null and status = 'parked' and (wake_at <= now()) is not true)`

/** A misfit is normal for this long, because the other release of a rolling deploy may continue the run. */
const DEPLOY_MS = 600_000

const LASTING = `. No release has continued the run for over ${DEPLOY_MS / 60_000} minutes`

/** Extends the reason of a misfit that has outlasted a deploy. The run is reported again, as its reason has changed. */
export function describeParking(reason: string, parkedMs: number): string {
  return reason.startsWith(CANNOT_CONTINUE) && parkedMs >= DEPLOY_MS ? reason + LASTING : reason
}

/** True if the reason is a misfit that a deploy in progress can explain. */
export function isRecentMisfit(reason: string): boolean {
  return reason.startsWith(CANNOT_CONTINUE) && !reason.endsWith(LASTING)
}

/**
 * Returns the delay before the next replay of a function that awaits something other than a step. Each replay repeats
 * that I/O, so the delay grows steeply, from 10 seconds to an hour. The replays do not stop, because a lazy `import`
 * can succeed the next time, and an old worker can take the run that a corrected release has made due at its start.
 */
export function strayAwaitDelayMs(parkedMs: number): number {
  return Math.min(Math.max(10_000, 30 * parkedMs), 3_600_000)
}
