/**
 * Decides whether a primary has the position that a token names.
 *
 * A promotion starts a new timeline, which reuses the LSNs of any commits that were lost. A position
 * on an earlier timeline has survived only if it precedes the promotion. PostgreSQL's history file
 * needs a superuser, so the heartbeat table records the same.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import { invalidTokenError, type WalPosition } from '../../calls/positions/token.ts'

/** A timeline in the primary's history. */
export interface Timeline {
  readonly timeline: number
  /** The position of its last surviving heartbeat. */
  readonly lsn: bigint
  readonly promotedAtLsn: bigint | undefined
}

/** Why a position cannot be honored. */
export interface Rejection {
  readonly error: HoldfastError
  /** False if the caller must keep its position, because this server may be the one that is wrong. */
  readonly isFinal: boolean
}

/** Returns `undefined` if `primary`, whose history is `timelines`, includes `required`. */
export function judgePosition(
  required: WalPosition,
  primary: WalPosition,
  timelines: readonly Timeline[],
): Rejection | undefined {
  if (required.cluster !== primary.cluster)
    return invalid('the position token was issued by another database cluster', true)
  if (required.timeline > primary.timeline) {
    const detail = `the position token is from timeline ${required.timeline}, but the database is on timeline ${primary.timeline}: the token is forged, or this server is no longer the primary`
    return invalid(detail, false)
  }
  // A position that was read on a replica can be one byte beyond a record.
  if (required.timeline === primary.timeline)
    return required.lsn <= primary.lsn + 1n
      ? undefined
      : invalid('the position token is ahead of the database', true)
  if (required.lsn <= survivingLsn(required.timeline, timelines)) return undefined
  const detail = `the database has failed over from timeline ${required.timeline} to ${primary.timeline}, and the latest changes that this caller wrote or read may have been lost`
  return {
    error: new HoldfastError('HF_POSITION_LOST', { detail, retryHint: 'never' }),
    isFinal: true,
  }
}

/** Returns a position up to which an earlier timeline is certainly part of the history. */
function survivingLsn(timeline: number, timelines: readonly Timeline[]): bigint {
  const own = timelines.find((each) => each.timeline === timeline)
  if (own === undefined) return -1n
  // With a gap in the numbers, the next promotion may have left another timeline.
  return timelines.find((each) => each.timeline === timeline + 1)?.promotedAtLsn ?? own.lsn
}

function invalid(detail: string, isFinal: boolean): Rejection {
  return { error: invalidTokenError(detail), isFinal }
}
