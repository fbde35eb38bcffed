/**
 * Decides which callers a cached response is recent enough for, and how it advances their tokens.
 *
 * The position in a response is read after the query, so it is only an upper bound: a write can commit
 * between the two. The lower bound is the token that the request carried.
 *
 * Invariants:
 *   cached-response-covers-caller-position: A response serves only a caller whose position its request carried, or an
 *     earlier one.
 *   only-confirmed-positions-count: A position counts as carried only if the response confirms it, so a forged one has
 *     no effect.
 *   only-consistent-reads-advance-callers: Only a read-your-writes query advances its caller. Otherwise each response
 *     would make its caller miss all older entries, including itself.
 */
import type { EdgeOperation } from '../model/edge.ts'
import { includes, type Position, type PositionToken } from '../positions/token.ts'
import { isReadYourWrites } from './positions.ts'

/** The token of a request, and the positions that its response reported. */
export interface ExchangedPositions {
  readonly sent: PositionToken
  readonly received: PositionToken
  /** The receipts of a job or a run that the response describes. */
  readonly receipts?: readonly string[] | undefined
}

/**
 * True if the response includes everything that the token `required` stands for
 * (cached-response-covers-caller-position).
 */
export function isRecentEnough(
  { target }: EdgeOperation,
  { sent, received }: ExchangedPositions,
  required: PositionToken,
): boolean {
  return Array.from(required).every(([service, position]) => {
    const reported = received.get(service)
    // The callee reports no position for another service that it did not read.
    if (reported === undefined) return service !== target
    return includes(lowerBoundOf(reported, sent.get(service)), position)
  })
}

/**
 * Returns the positions that a caller with the token `own` takes from a response
 * (only-consistent-reads-advance-callers). They name every service that was read, because a cache further up depends on
 * that.
 */
export function positionsForCaller(
  reference: EdgeOperation,
  received: PositionToken,
  own: PositionToken,
): PositionToken {
  if (isReadYourWrites(reference)) return received
  return new Map(
    Array.from(received, ([service, reported]) => {
      const position = own.get(service)
      // This measures a `latest` position, and replaces one that a failover has made obsolete.
      const isReplaced = position !== undefined && !includes(reported, position)
      return [service, isReplaced ? reported : lowerBoundOf(reported, position)]
    }),
  )
}

/**
 * Returns the position that was sent if the response confirms it, or else the earliest one
 * (only-confirmed-positions-count).
 */
function lowerBoundOf(reported: Position, sent: Position | undefined): Position {
  if (sent !== undefined && includes(reported, sent)) return sent
  return reported.kind === 'wal' ? { ...reported, lsn: 0n } : reported
}
