/**
 * The position token of outgoing calls: where it starts, and how responses advance it.
 */
import type { EdgeOperation } from '../model/edge.ts'
import { parseToken, type PositionToken } from '../positions/token.ts'
import { PositionSession } from '../positions/session.ts'
import { ReceiptSet, unknownWrites } from '../positions/receipts.ts'
import type { Clock } from '../../core/base/world/world.ts'
import type { WireResponse } from '../../core/base/world/network.ts'
import { header } from '../../core/http/headers.ts'

/** A caller's session, and its token when the call began. All attempts send that token. */
export interface CallPositions {
  readonly session: PositionSession
  readonly sent: PositionToken
  /** The session's receipts at the same time. A request that callers of a cache share has none. */
  readonly receipts?: readonly string[]
}

/** Returns the receipts with which such work begins. It has none for the events that caused it. */
export function backgroundReceipts(clock: Clock): ReceiptSet {
  return new ReceiptSet([unknownWrites(clock.wallMs())])
}

/** Adds the token of a response to the caller's session. An invalid one is from no Holdfast service. */
export function receivePositions(
  { session, sent }: CallPositions,
  { headers }: WireResponse,
): void {
  const text = headers[header.position]
  const received = text === undefined ? undefined : parseToken(text)
  if (received !== undefined) session.absorb(received, sent)
  const receipts = headers[header.receipts]
  if (receipts !== undefined) session.receipts.absorb(receipts)
}

/** True for a query that depends on its caller's token. */
export function isReadYourWrites({ operation }: EdgeOperation): boolean {
  return operation.kind === 'query' && operation.freshness === 'read-your-writes'
}
