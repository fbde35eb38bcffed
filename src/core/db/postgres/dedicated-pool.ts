/**
 * A pool of one connection, for work that must not wait behind the transactions of the main pool, such as the renewal
 * of leases. If the server refuses that connection or leaves it waiting, the work borrows one from the main pool.
 */
import { Deadline } from '../../base/time/deadline.ts'
import { nodeClock, nodeTimers } from '../../base/world/node.ts'
import { withTimeout } from '../../base/async/with-timeout.ts'
import type { Connection, ConnectionPool } from '../connection.ts'

/** How long a caller waits for the dedicated connection before it also asks the main pool. */
const BORROW_AFTER_MS = 500

/** A pool that says whether it has a working connection. */
export interface InspectablePool extends Required<Pick<ConnectionPool, 'usage'>> {
  readonly hasConnection: boolean
  /** An urgent caller goes ahead of those that wait. */
  acquire(waitMsMax: number, isUrgent?: boolean): Promise<Connection>
  readonly close: ConnectionPool['close']
}

/** Returns a pool that uses `own`, and borrows from `lender` while `own` cannot connect. */
export function createDedicatedPool(own: InspectablePool, lender: InspectablePool): ConnectionPool {
  return {
    exclusive: false,
    isServer: true,
    usage: () => own.usage(),
    close: () => own.close(),
    acquire: (waitMsMax) =>
      own.hasConnection ? own.acquire(waitMsMax) : acquireFromEither(own, lender, waitMsMax),
  }
}

async function acquireFromEither(
  own: InspectablePool,
  lender: InspectablePool,
  waitMsMax: number,
): Promise<Connection> {
  const deadline = Deadline.in(nodeClock, waitMsMax)
  const opened = own.acquire(waitMsMax)
  const early = await withTimeout(nodeTimers, BORROW_AFTER_MS, opened).catch(() => undefined)
  if (early !== undefined || own.hasConnection || !lender.hasConnection) return opened
  const candidates = [opened, lender.acquire(deadline.remainingMs(), true)]
  // The server's refusal explains a failure better than the wait for the lender does.
  const first = await Promise.any(candidates).catch(() => opened)
  for (const candidate of candidates)
    candidate.then(
      (connection) => connection !== first && connection.release({ broken: false }),
      () => undefined,
    )
  return first
}
