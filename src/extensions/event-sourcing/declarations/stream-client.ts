/**
 * The `streams` object that handlers receive.
 *
 * A stream's ID has 1 to 255 characters; any other is rejected with HF_EVENT_INVALID.
 * In a service with `tenancy`, each tenant has its own IDs.
 */
import type { HistoryPage, HistoryRequest } from './stream-history.ts'
import type { DeclaredEvent, NewEvent, RecordedEvent, Stream } from './stream.ts'

/** The state of one stream. */
export interface StreamState<State> {
  readonly state: State
  /** The version of the last event that `state` includes, or 0 if there is none. */
  readonly version: number
}

/** One page of a stream's events, oldest first. */
export interface StreamHistory<E extends DeclaredEvent> {
  readonly events: readonly RecordedEvent<E>[]
  /** The `after` of the next page, or `undefined` if this page ends the stream. */
  readonly next: number | undefined
}

/** The `data` of an HF_STREAM_VERSION_CONFLICT error. */
export interface VersionConflict {
  readonly stream: string
  readonly expectedVersion: number
  readonly actualVersion: number
}

/**
 * Reads this service's streams. A read includes what its own transaction has appended.
 *
 * Each method throws HF_STREAM_INVALID for an invalid argument, and HF_STREAM_UNREADABLE if this
 * release cannot read a stored event (effect none).
 */
export interface StreamReader {
  /**
   * Returns the current state without locking the stream. With `version`, returns the state after
   * that event, or the current one if the stream is shorter. Events are read in pages, so the
   * length of the stream does not affect memory use.
   */
  read<State>(
    stream: Stream<DeclaredEvent, State>,
    id: string,
    options?: { readonly version?: number | undefined },
  ): Promise<StreamState<State>>
  /**
   * Returns the events that follow the version `after` (default 0). A page has at most `limit` events
   * (default 100, at most 1,000), and ends early once its payloads reach 512 KiB.
   */
  history<E extends DeclaredEvent>(
    stream: Stream<E>,
    id: string,
    options?: { readonly after?: number | undefined; readonly limit?: number | undefined },
  ): Promise<StreamHistory<E>>
}

/** Serves followers in other services. */
export interface StreamFeed {
  /**
   * Implements a query that `streamHistory` declares: `({ streams, input }) => streams.feed(account, input)`.
   * With `tenancy`, list the query in `withoutTenant`, because a follower reads all tenants.
   *
   * @throws HF_STREAM_NOT_SUBSCRIBED (effect none) unless the caller subscribes to the events that it requests.
   */
  feed(stream: Stream, request: HistoryRequest): Promise<HistoryPage>
}

/** Reads and changes this service's streams in the handler's transaction. */
export interface StreamWriter extends StreamReader {
  /**
   * Locks the stream until the transaction ends, even if it has no events yet, and returns its
   * current state. Lock several streams in the order of their IDs to avoid deadlocks.
   */
  load<State>(stream: Stream<DeclaredEvent, State>, id: string): Promise<StreamState<State>>
  /**
   * Appends events and returns the stream's new version. If the transaction commits, subscribers
   * receive them in stream order.
   *
   * `expectedVersion` is the version that the decision was based on, 0 for a stream that must not
   * exist yet, or `'any'` for events that are valid in every state.
   *
   * @throws HF_STREAM_VERSION_CONFLICT (effect none) if the stream has another version. Nothing is
   *   appended, and the handler can catch the error and continue. HF_EVENT_INVALID if a payload
   *   does not match its schema or its ordering key is not `id`.
   */
  append<E extends DeclaredEvent>(
    stream: Stream<E>,
    id: string,
    // The array has a `type`, so that the compiler compares a single event only with the event of its type.
    events: NewEvent<E> | (readonly NewEvent<E>[] & { readonly type?: never }),
    options: { readonly expectedVersion: number | 'any' },
  ): Promise<{ readonly version: number }>
  /**
   * Replaces each event, and its undelivered copies in the outbox, with the result of the stream's
   * `redact`, and deletes the snapshot. It then appends `announcement`, which tells projections and
   * subscribers to erase their own copies. Stored responses are not changed.
   *
   * Returns the new version and the number of events that changed. A stream without events stays empty.
   *
   * @throws HF_STREAM_INVALID if the stream has no `redact`, HF_EVENT_INVALID if its result is invalid.
   */
  erase<E extends DeclaredEvent>(
    stream: Stream<E>,
    id: string,
    announcement: NewEvent<E>,
  ): Promise<{ readonly version: number; readonly redacted: number }>
}

declare module '../../../core/model/handler.ts' {
  interface TransactionContext<C, Tx> {
    /** Reads and appends to this service's streams in the transaction. */
    readonly streams: StreamWriter
  }
}
