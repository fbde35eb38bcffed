/**
 * The liveness check, which finds work that is still unfinished after the faults have stopped.
 *
 * The scenario's own checks cover safety. This check is the same for every system.
 */
import {
  declaredRoutes,
  type EventRoute,
  selectUndelivered,
  subtractRoutes,
  type System,
} from 'holdfast/internal'
import type { Cluster } from '../../cluster/cluster.ts'

/**
 * Returns the subscriptions of the previous version that the current one no longer declares. A run
 * need not deliver their events, which accumulate by design until an operator retires the subscription.
 */
export function findRemovedSubscriptions(
  system: System,
  previousVersion: System | undefined,
): readonly EventRoute[] {
  if (previousVersion === undefined) return []
  return subtractRoutes(declaredRoutes(previousVersion), declaredRoutes(system))
}

/** Descriptions of the work that is unfinished. */
export interface UnfinishedWork {
  /** Work that may still finish without intervention. */
  readonly pending: readonly string[]
  /** Dead-lettered events, which need an operator. */
  readonly dead: readonly string[]
}

/**
 * Lists unfinished work other than timers, including the requests and messages in `inFlight`.
 * Returns `undefined` while a transaction is open, because the outboxes cannot be inspected then.
 */
export function findUnfinishedWork(
  cluster: Cluster,
  inFlight: readonly string[],
  removed: readonly EventRoute[],
): UnfinishedWork | undefined {
  const servers = [...cluster.servers.values()]
  if (!servers.every((server) => server.isIdle && !server.hasUncommittedWrites)) return undefined
  const outboxes = servers.flatMap((server) => server.peekCommitted(selectUndelivered(removed)))
  return {
    pending: [
      ...cluster.describeUnavailable(),
      ...outboxes.filter(({ dead }) => dead !== true).map(describeUndelivered),
      ...summarizeInFlight(inFlight),
    ],
    dead: outboxes.filter(({ dead }) => dead === true).map(describeUndelivered),
  }
}

/** The number of requests that are listed individually. The rest are only counted. */
const LISTED_MAX = 3

function summarizeInFlight(requests: readonly string[]): readonly string[] {
  const more = requests.length - LISTED_MAX
  const listed = requests.slice(0, LISTED_MAX)
  return more <= 0 ? listed : [...listed, `${more} more requests have no response yet`]
}

function describeUndelivered({
  edge,
  dead,
  messages,
  attempts,
  error,
}: Record<string, unknown>): string {
  const state = dead === true ? 'dead-lettered' : 'undelivered'
  const reason = typeof error === 'string' ? `, last error: ${error}` : ''
  return `${String(edge)}: ${String(messages)} events ${state} after ${String(attempts)} attempts${reason}`
}
