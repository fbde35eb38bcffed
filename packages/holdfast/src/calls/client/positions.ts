/**
 * The position token of outgoing calls: where it starts, and how responses advance it.
 */
import { type EdgeOperation, edgeOperations } from '../model/edge.ts'
import { hasReadYourWrites } from '../model/freshness.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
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

/**
 * Returns the token with which event handlers, workflow steps, schedules and leaders begin. It requires
 * the `latest` position of every service, which includes whatever caused the work. A token stored with
 * the work could be forged or lost, and would then fail every retry.
 */
export function backgroundTokenOf(
  serviceContext: Pick<ServiceContext, 'service' | 'system'>,
): PositionToken {
  const session = new PositionSession()
  session.setLatest(servicesWithPositions(serviceContext))
  return session.token
}

/** Returns the receipts with which such work begins. It has none for the events that caused it. */
export function backgroundReceipts(clock: Clock): ReceiptSet {
  return new ReceiptSet([unknownWrites(clock.wallMs())])
}

/** Lists the services whose reads depend on a position. */
export function servicesWithPositions({
  service,
  system,
}: Pick<ServiceContext, 'service' | 'system'>): readonly string[] {
  const declared = system.services.filter(({ contract }) => hasReadYourWrites(contract))
  const called = service.uses.flatMap(edgeOperations).filter(isReadYourWrites)
  // The direct callees come last, because a full token keeps its last entries.
  return [...declared.map(({ name }) => name), ...called.map(({ target }) => target)]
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
