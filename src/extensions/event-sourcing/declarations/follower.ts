/**
 * A follower keeps a read model of another service's stream: it reads the history once, and
 * receives later events through subscriptions (ADR 0057).
 */
import type { Contract } from '../../../calls/model/contract.ts'
import type { Use } from '../../../core/model/dependency.ts'
import { type Edge, type EdgeOperation, edgeOperations } from '../../../calls/model/edge.ts'
import type { Logger } from '../../../core/model/logger.ts'
import { assertKnownOptions, invalidDeclaration } from '../../../core/model/options.ts'
import { findCallerLocation } from '../../../core/model/source-location.ts'
import { type HistoryQuery, isHistoryQuery } from './stream-history.ts'
import type { DeclaredEvent, RecordedEvent } from './stream.ts'
import { subscribe, type Subscription } from '../../../core/model/subscription.ts'

/** What a follower's handler receives. It has no `emit`, so reading the history has no side effects. */
export interface FollowerContext<E extends DeclaredEvent, Tx> {
  /** The transaction. Several events of one tenant can share it. */
  readonly tx: Tx
  readonly event: RecordedEvent<E>
  /** The stream's tenant, or `undefined` if the owner has no `tenancy`. */
  readonly tenant: string | undefined
  /** Returns one of the service's `dependencies`. */
  readonly use: Use
  readonly log: Logger
}

/** The source of a follower's events. */
export interface FollowerOptions<E extends DeclaredEvent> {
  /** The owner's `streamHistory` query, on an edge in the service's `uses`. */
  readonly history: EdgeOperation<HistoryQuery>
  /**
   * Events of the stream that `history` serves. Each event that is left out costs a call to the
   * owner when the next event of its stream arrives.
   */
  readonly events: readonly E[]
  /**
   * Increase it to read the history once more, and apply the events that this follower has missed.
   * No event is applied twice.
   *
   * @defaultValue 1
   */
  readonly scan?: number
}

/** A declared follower. */
export interface Follower<Tx = unknown> {
  readonly name: string
  readonly history: EdgeOperation<HistoryQuery>
  readonly events: readonly DeclaredEvent[]
  readonly scan: number
  readonly handler: (context: never) => unknown
  /** The file and line of the declaration, if the stack trace provides them. */
  readonly location: string | undefined
  /** Links the handler's types to those of the enclosing service. It is never present at run time. */
  '~within'?(tx: Tx): void
}

/**
 * Declares a read model of another service's stream. The handler's effect is committed once for
 * each past and future event, in the order of its stream. Different streams have no order.
 *
 * The progress is stored under `name`, so a new name starts from the beginning.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_DECLARATION_INVALID if the name or an option is invalid.
 * @example
 * follow('deposits', { history: toBank.history, events: [bank.deposited] }, async ({ tx, event }) => {
 *   await tx.query('insert into deposits values ($1, $2)', [event.streamId, event.data.cents])
 * })
 */
export function follow<E extends DeclaredEvent, Tx>(
  name: string,
  options: FollowerOptions<E>,
  handler: (context: FollowerContext<E, Tx>) => Promise<void> | void,
): Follower<Tx> {
  const where = `follower '${name}'`
  assertKnownOptions(where, options, ['history', 'events', 'scan'])
  const { history, events, scan = 1 } = options
  if (!/^[\w.-]{1,100}$/.test(name))
    throw invalidDeclaration(where, "a name has 1 to 100 letters, digits, '_', '.' or '-'")
  if (!isHistoryQuery(history?.operation)) {
    const problem = 'history must be a `streamHistory` query on an edge, such as `toBank.history`'
    throw invalidDeclaration(where, problem)
  }
  const isOwners = (each: DeclaredEvent): boolean =>
    each?.kind === 'event' && each.contract === history.target
  if (!Array.isArray(events) || events.length === 0 || !events.every(isOwners))
    throw invalidDeclaration(where, `events must list one or more events of '${history.target}'`)
  if (!Number.isInteger(scan) || scan < 1 || scan >= 2 ** 31)
    throw invalidDeclaration(where, `scan must be a positive integer, but is ${scan}`)
  if (typeof handler !== 'function')
    throw invalidDeclaration(where, 'the handler must be a function')
  return { name, history, events: [...events], scan, handler, location: findCallerLocation() }
}

/**
 * Checks a service's followers, and returns its subscriptions together with theirs.
 *
 * @throws HF_DECLARATION_INVALID
 */
export function withFollowerSubscriptions<C extends Contract, Tx>(
  where: string,
  options: {
    readonly followers?: readonly Follower[]
    readonly subscriptions?: readonly Subscription<C, Tx>[]
    readonly uses?: readonly Edge[]
  },
): readonly Subscription[] {
  const { followers = [], subscriptions = [], uses = [] } = options
  const declared = new Set(uses.flatMap(edgeOperations))
  for (const [index, { name, history }] of followers.entries()) {
    if (followers.findIndex((each) => each.name === name) !== index)
      throw invalidDeclaration(where, `two followers are named '${name}'`)
    if (declared.has(history)) continue
    throw invalidDeclaration(
      where,
      `follower '${name}' calls '${history.target}.${history.operation.name}' over an edge that is not in the service's \`uses\``,
    )
  }
  // The handler is empty, because the consumer passes the event to the follower.
  const added = followers.flatMap((follower) =>
    follower.events.map((event) =>
      Object.assign(
        { follower: follower.name },
        subscribe(event, () => {}),
      ),
    ),
  )
  return [...subscriptions, ...added]
}
