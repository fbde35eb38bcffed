/**
 * The declarations of events, and of the named groups that they belong to.
 */
import { findSchemaProblem, type InputOf, type OutputOf, type Schema } from './schema.ts'
import { checkVersions, type Upcasters } from './versions.ts'
import { assertTopicName, type TopicSource } from './topic-message.ts'
import { type Duration, durationMs } from '../base/time/duration.ts'
import { assertKnownOptions, assertOneOf, invalidDeclaration } from './options.ts'
import { HoldfastError } from '../base/errors/error.ts'
import type { Sendable } from './sendable.ts'
import { deepFreeze } from './freeze.ts'
import { assertNoSurplus } from './surplus-arguments.ts'

/** A record of something that happened, which is delivered to every subscriber. */
export interface Event<P extends Schema = Schema> {
  readonly kind: 'event'
  readonly payload: P
  /** Returns the ordering key. Events with the same key reach each subscriber in commit order. */
  readonly orderingKey: ((payload: never) => string) | undefined
  /**
   * The version of the payload schema. It increases with each change that an older subscriber
   * cannot read.
   */
  readonly version: number
  readonly upcast: Upcasters
  readonly backlog: ResolvedBacklog
  /** The Kafka topic on which the event is published for other programs. */
  readonly publishTo?: string
  /** Present if the event was declared with `topic`. */
  readonly topic?: TopicSource
}

/**
 * Limits on the events that wait in the outbox for one subscriber, and what happens when a limit is
 * reached.
 */
export interface BacklogOptions {
  /**
   * The maximum number of waiting events for one subscriber, including dead letters.
   *
   * @defaultValue 1,000,000
   */
  readonly maxEvents?: number
  /** The maximum age of the oldest deliverable event. @defaultValue no limit */
  readonly maxAge?: Duration
  /**
   * What happens to a new event when a limit is reached. `'reject'` fails the transaction that
   * emits it. `'drop'` commits the transaction, and this subscriber never receives the event.
   *
   * @defaultValue 'reject'
   */
  readonly overflow?: 'reject' | 'drop'
}

/** Backlog limits with the defaults applied. */
export interface ResolvedBacklog {
  readonly eventsMax: number
  readonly ageMsMax: number
  readonly overflow: 'reject' | 'drop'
}

/** An event, or a service's command or query, together with its name and the name of its group. */
export type NamedOperation<Op, Name extends string = string> = Op & {
  readonly contract: string
  readonly name: Name
  /** Present if the contract declares a principal. Only then do calls carry one. */
  readonly acceptsPrincipal?: true
}

/**
 * Declares an event. Each subscriber receives events with the same `orderingKey` in commit order.
 * Without an `orderingKey`, no order is guaranteed.
 *
 * @throws HF_DECLARATION_INVALID if `version` is not an integer from 1 to 1,000, or if the
 *   upcasters do not form an unbroken chain to it.
 * @example
 * const placed = event({ payload: Order, version: 2, upcast: { 1: (old) => withCurrency(old) } })
 */
export function event<P extends Schema>(options: {
  /** The schema of the payload. */
  readonly payload: P
  /**
   * Returns the ordering key. Events with the same key are delivered in commit order.
   *
   * @defaultValue no ordering
   */
  readonly orderingKey?: (payload: OutputOf<P>) => string
  /**
   * The version of the payload schema. Increase it with each change that an older subscriber cannot
   * read.
   *
   * @defaultValue 1
   */
  readonly version?: number
  /**
   * For each older version, a function that converts its payload to the next version.
   *
   * @defaultValue none, so only the current version is accepted
   */
  readonly upcast?: Upcasters
  /**
   * Limits on the events that wait for an unavailable subscriber.
   *
   * @defaultValue 1,000,000 events, after which emitting fails
   */
  readonly backlog?: BacklogOptions
  /**
   * The name of a Kafka topic on which the event is also published for other programs, at least once,
   * as a CloudEvent with the ordering key as its key (`docs/services/brokers.md`).
   *
   * @defaultValue none
   */
  readonly publishTo?: string
}): Event<P> {
  assertNoSurplus('event', arguments.length, 1)
  assertKnownOptions('event', options, [
    'payload',
    'orderingKey',
    'version',
    'upcast',
    'backlog',
    'publishTo',
  ])
  const { payload, orderingKey, version = 1, upcast = {}, backlog = {}, publishTo } = options
  if (publishTo !== undefined) assertTopicName('event: publishTo', publishTo)
  const problem = checkVersions(version, upcast, 'an event')
  if (problem !== undefined) throw new HoldfastError('HF_DECLARATION_INVALID', { detail: problem })
  return {
    kind: 'event',
    payload,
    orderingKey,
    version,
    upcast,
    backlog: resolveBacklog(backlog),
    ...(publishTo === undefined ? {} : { publishTo }),
  }
}

/** The default backlog limit. It fits on a small disk and covers an outage of several hours. */
const BACKLOG_EVENTS_DEFAULT = 1_000_000

function resolveBacklog(backlog: BacklogOptions): ResolvedBacklog {
  assertKnownOptions('event: backlog', backlog, ['maxEvents', 'maxAge', 'overflow'])
  const { maxEvents = BACKLOG_EVENTS_DEFAULT, maxAge, overflow = 'reject' } = backlog
  assertOneOf('event', 'backlog.overflow', overflow, ['reject', 'drop'])
  if (!Number.isInteger(maxEvents) || maxEvents < 1) {
    throw new HoldfastError('HF_DECLARATION_INVALID', {
      detail: `event: backlog.maxEvents must be a positive integer, but is ${maxEvents}`,
    })
  }
  return {
    eventsMax: maxEvents,
    ageMsMax: maxAge === undefined ? Infinity : durationMs(maxAge),
    overflow,
  }
}

/** The payload type of an event, as it is passed to `emit`. */
export type EmitPayload<E> = E extends { readonly payload: infer P extends Schema }
  ? Sendable<InputOf<P>>
  : never
/** The payload type of an event, as a subscriber receives it after validation. */
export type ReceivedPayload<E> = E extends { readonly payload: infer P extends Schema }
  ? OutputOf<P>
  : never
/** Selects the operations of a contract that have the given kind. */
export type OfKind<C extends EventGroup, Kind extends string> = {
  [K in keyof C & string as C[K] extends { readonly kind: Kind } ? K : never]: C[K]
}

/** A service's command or query, as far as the inbox needs to know it. */
type OtherOperation = NamedOperation<
  | { readonly kind: 'query' }
  | { readonly kind: 'command'; readonly keyed: boolean; readonly retentionMs: number }
>

/**
 * A named group of events. The contract of a service is one too, and also has commands and queries. The metadata is
 * stored under a key that cannot conflict with the name of an event.
 */
export interface EventGroup {
  readonly '~contract': {
    readonly name: string
    readonly operations: Readonly<Record<string, NamedOperation<Event> | OtherOperation>>
    /** The schema of the principal, if a service acts for end users. */
    readonly principal?: Schema
  }
}

/** The result of `events`, which has each event as a typed property. */
export type EventsOf<Declared> = EventGroup & {
  readonly [K in keyof Declared & string]: NamedOperation<Declared[K], K>
}

/** The names of groups, events, operations and subscribers. They appear in URLs, table rows and metrics. */
export const NAME_PATTERN: RegExp = /^[a-z][A-Za-z0-9]{0,62}$/

/**
 * Gives events their names. An event is stored as `group.event`, such as `users.signedUp`, so keep both names while
 * events are waiting.
 *
 * @throws HF_DECLARATION_INVALID if a name is not in camel case, or a value is not the result of `event`.
 * @example
 * const users = events('users', { signedUp: event({ payload: z.object({ email: z.email() }) }) })
 */
export function events<Declared extends Readonly<Record<string, Event>>>(
  name: string,
  declared: Declared,
): EventsOf<Declared> {
  assertNoSurplus('events', arguments.length, 2)
  const where = `events '${name}'`
  for (const each of [name, ...Object.keys(declared)])
    if (typeof each !== 'string' || !NAME_PATTERN.test(each))
      throw invalidDeclaration(where, `the name '${each}' must match ${NAME_PATTERN.source}`)
  const named: Record<string, NamedOperation<Event>> = {}
  for (const [key, each] of Object.entries(declared)) {
    const problem =
      each?.kind === 'event'
        ? findSchemaProblem('payload', each.payload)
        : 'declare it with `event({ payload })`'
    if (problem !== undefined) throw invalidDeclaration(where, `${key}: ${problem}`)
    named[key] = { ...each, contract: name, name: key }
  }
  // The loop has added a member for each event.
  return deepFreeze({ ...named, '~contract': { name, operations: named } }) as EventsOf<Declared>
}
