/**
 * A stream declares an event-sourced entity: the events that record its changes, and the function
 * that computes its state from them (ADR 0057).
 */
import type { Contract } from '../../../calls/model/contract.ts'
import type {
  EmitPayload,
  Event,
  NamedOperation,
  ReceivedPayload,
} from '../../../core/model/event.ts'
import { deepFreeze } from '../../../core/model/freeze.ts'
import { assertKnownOptions, invalidDeclaration } from '../../../core/model/options.ts'
import type { Schema } from '../../../core/model/schema.ts'
import type { ShardKey } from '../../../core/model/shard-key.ts'
import { findCallerLocation } from '../../../core/model/source-location.ts'

/** An event of a contract. */
export type DeclaredEvent = NamedOperation<Event>

/** An event to append: its name in the contract, and its payload. */
export type NewEvent<E extends DeclaredEvent = DeclaredEvent> = E extends DeclaredEvent
  ? { readonly type: E['name']; readonly data: EmitPayload<E> }
  : never

/** An event as it is read from its stream. `type` narrows the type of `data`. */
export type RecordedEvent<E extends DeclaredEvent = DeclaredEvent> = E extends DeclaredEvent
  ? {
      /** The name of the event in its contract. */
      readonly type: E['name']
      /** The payload, upcast to the contract's version and parsed by its schema. */
      readonly data: ReceivedPayload<E>
      readonly streamId: string
      /** The position in the stream. The first event has version 1, and there are no gaps. */
      readonly version: number
      /** The ID with which subscribers receive the event. */
      readonly id: string
      /** When the event was appended, by the clock of the instance that appended it. */
      readonly recordedAt: Date
    }
  : never

/** When and how a stream's state is cached. */
export interface SnapshotOptions<State> {
  /** The schema of the state. A state that does not survive it unchanged is never stored. */
  readonly schema: Schema<unknown, State>
  /** The number of events between two snapshots, 1 to 1,000,000. @defaultValue 100 */
  readonly every?: number
  /**
   * Snapshots are ignored once this number changes. Those of another HOLDFAST_RELEASE, or of
   * another process if that variable is not set, are always ignored.
   *
   * @defaultValue 1
   */
  readonly version?: number
}

/** The events and the state of a stream. */
export interface StreamOptions<E extends DeclaredEvent, State> {
  /**
   * Events of the service's own contract. The `orderingKey` of each must return the stream's ID.
   * They can only be appended, not emitted. Never remove one that has been stored.
   */
  readonly events: readonly E[]
  /** Returns the state of a stream without events. */
  readonly initial: () => State
  /**
   * Returns the state after an event. It may modify `state`. It must be synchronous, depend only on
   * its arguments, and accept every event that has ever been stored.
   */
  readonly evolve: (state: State, event: RecordedEvent<E>) => NoInfer<State>
  /** @defaultValue no snapshots, so that every read folds the whole stream */
  readonly snapshot?: SnapshotOptions<NoInfer<State>>
  /**
   * Returns the event without its personal data, for `streams.erase`. It receives the event as it was
   * appended, upcast but without the schema's transforms. The type and the ordering key must stay.
   *
   * @defaultValue none, so that the stream cannot be erased
   */
  readonly redact?: (event: NewEvent<E>) => NewEvent<E>
  /**
   * In a sharded service, returns the shard key of a stream. Only handlers with that key can use the
   * stream. The result for a stored stream must never change.
   *
   * @defaultValue the stream's ID
   */
  readonly shardBy?: (stream: {
    readonly id: string
    readonly tenant: string | undefined
  }) => ShardKey
}

/** A declared kind of stream. Each ID has its own sequence of events. */
export interface Stream<E extends DeclaredEvent = DeclaredEvent, State = unknown> {
  readonly name: string
  readonly events: readonly E[]
  readonly initial: () => State
  readonly evolve: (state: never, event: never) => State
  readonly snapshot: Required<SnapshotOptions<unknown>> | undefined
  readonly redact: ((event: never) => { readonly type: string; readonly data: unknown }) | undefined
  readonly shardBy: (stream: {
    readonly id: string
    readonly tenant: string | undefined
  }) => ShardKey
  /** The file and line of the declaration, if the stack trace provides them. */
  readonly location: string | undefined
}

const NAME_PATTERN = /^[a-z][A-Za-z0-9]{0,62}$/
const SNAPSHOT_EVERY_DEFAULT = 100
const SNAPSHOT_EVERY_MAX = 1_000_000

/**
 * Declares a kind of stream. List it in the service's `streams`, and use it through `streams` in a
 * handler (docs/services/event-sourcing.md). The name is stored with each event, so it must never change.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_DECLARATION_INVALID if an option is unknown or invalid, or an event has no `orderingKey`.
 * @example
 * const account = stream('account', {
 *   events: [bank.deposited, bank.withdrawn],
 *   initial: () => ({ cents: 0 }),
 *   evolve: ({ cents }, { type, data }) => ({
 *     cents: type === 'deposited' ? cents + data.cents : cents - data.cents,
 *   }),
 * })
 */
export function stream<E extends DeclaredEvent, State>(
  name: string,
  options: StreamOptions<E, State>,
): Stream<E, State> {
  const where = `stream '${name}'`
  assertKnownOptions(where, options, [
    'events',
    'initial',
    'evolve',
    'snapshot',
    'redact',
    'shardBy',
  ])
  const { events, initial, evolve, snapshot, redact, shardBy = ({ id }) => id } = options
  if (!NAME_PATTERN.test(name))
    throw invalidDeclaration(where, `the name must match ${NAME_PATTERN.source}`)
  for (const [option, value] of Object.entries({
    initial,
    evolve,
    shardBy,
    redact: redact ?? evolve,
  }))
    if (typeof value !== 'function') throw invalidDeclaration(where, `${option} must be a function`)
  assertOrderedEvents(where, events)
  return deepFreeze({
    name,
    events: [...events],
    initial,
    evolve,
    snapshot: snapshot && resolveSnapshot(where, snapshot),
    redact,
    shardBy,
    location: findCallerLocation(),
  })
}

function assertOrderedEvents(where: string, events: readonly DeclaredEvent[]): void {
  if (!Array.isArray(events) || events.length === 0 || events.some((e) => e?.kind !== 'event'))
    throw invalidDeclaration(where, 'events must list one or more events of a contract')
  const unordered = events.find(({ orderingKey }) => orderingKey === undefined)
  if (unordered === undefined) return
  throw invalidDeclaration(
    where,
    `the event '${unordered.name}' needs an orderingKey that returns the stream's ID, so that subscribers receive it in stream order`,
  )
}

function resolveSnapshot(
  where: string,
  options: SnapshotOptions<unknown>,
): Required<SnapshotOptions<unknown>> {
  assertKnownOptions(`${where}: snapshot`, options, ['schema', 'every', 'version'])
  const { schema, every = SNAPSHOT_EVERY_DEFAULT, version = 1 } = options
  if (schema?.['~standard'] === undefined)
    throw invalidDeclaration(where, 'snapshot.schema must be the schema of the state')
  if (!Number.isInteger(every) || every < 1 || every > SNAPSHOT_EVERY_MAX) {
    throw invalidDeclaration(
      where,
      `snapshot.every must be an integer from 1 to ${SNAPSHOT_EVERY_MAX}, but is ${every}`,
    )
  }
  if (!Number.isInteger(version) || version < 1)
    throw invalidDeclaration(
      where,
      `snapshot.version must be a positive integer, but is ${version}`,
    )
  return { schema, every, version }
}

/**
 * Checks that a service's streams have distinct names and distinct events of its own contract.
 *
 * @throws HF_DECLARATION_INVALID
 */
export function checkStreams(contract: Contract, streams: readonly Stream[]): readonly Stream[] {
  const { name: service, operations } = contract['~contract']
  const where = `service '${service}'`
  const owners = new Map<string, string>()
  for (const [index, { name, events }] of streams.entries()) {
    if (streams.findIndex((each) => each.name === name) !== index)
      throw invalidDeclaration(where, `the stream '${name}' is declared twice`)
    for (const event of events) {
      const subject = `the event '${event.contract}.${event.name}' of the stream '${name}'`
      if (operations[event.name] !== event)
        throw invalidDeclaration(where, `${subject} is not part of the service's contract`)
      const owner = owners.get(event.name)
      if (owner !== undefined)
        throw invalidDeclaration(where, `${subject} already belongs to the stream '${owner}'`)
      owners.set(event.name, name)
    }
  }
  return streams
}
