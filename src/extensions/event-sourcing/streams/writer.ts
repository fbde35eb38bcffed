/**
 * Loads, appends to and erases streams in one handler invocation.
 *
 * A writer locks the stream's row and then knows its version until the transaction ends. It can
 * therefore check an expected version in memory, and send the events in the same round trip as
 * COMMIT. They are sent earlier if the handler reads a stream again or creates a savepoint.
 *
 * Invariants:
 *   stream-versions-have-no-gaps: Versions start at 1 and have no gaps. The lock serializes writers, and the primary
 *     key rejects a second event with the same version.
 *   stale-append-changes-nothing: An append with a stale expected version changes nothing, and the transaction stays
 *     usable.
 *   stream-and-outbox-agree: An event is in its stream if and only if it was given to the outbox. The stream's lock is
 *     held until the commit, so the outbox has the events in stream order.
 *   stream-operations-run-in-order: Operations run one at a time, in the order of the calls.
 *   undone-append-prevents-commit: A transaction does not commit if a rollback to the handler's own savepoint undid an
 *     append.
 */
import type { ServiceContext } from '../../../services/context/service-context.ts'
import type { WriteScope } from '../../../core/runtime/handler-hooks.ts'
import { findDatabaseError } from '../../../core/db/sqlstate.ts'
import type { Statement } from '../../../core/db/connection.ts'
import type { Transaction } from '../../../core/db/database.ts'
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Stream } from '../declarations/stream.ts'
import type { StreamState, VersionConflict } from '../declarations/stream-client.ts'
import { createEventId } from '../../../core/events/outbox/writer.ts'
import { currentContext } from '../../../core/telemetry/context.ts'
import { reportError } from '../../../core/telemetry/report-error.ts'
import { checkInteger, checkOptions, invalidUse, keyOf } from './arguments.ts'
import { redactStream } from './erase.ts'
import type { Folded } from './fold.ts'
import { type CheckedEvent, checkEvent, type UncheckedEvent } from './new-event.ts'
import { formatPosition, orderingKeyOf } from './position.ts'
import { Reader } from './reader.ts'
import { assertMayAppend } from './hidden-streams.ts'
import { foldAndCheck, hasStaleSnapshots } from './snapshot-check.ts'
import { snapshotStatement } from './snapshot.ts'
import {
  appendStatement,
  areStored,
  deleteIfEmptyStatement,
  keyParams,
  lockStream,
} from './store.ts'
import type { EventRow, StreamKey } from './stored-event.ts'

/** A stream that this transaction has locked. */
interface Locked {
  readonly key: StreamKey
  /** Includes the appends that have not been sent. */
  version: number
  /** The version that was sent before the handler returned, if any. */
  sentVersion?: number
  /** False if a rollback to a savepoint may have released the lock. `version` can then be stale. */
  isHeld: boolean
}

/** The run-time form of `StreamWriter`. */
export class Writer {
  readonly #context: ServiceContext
  readonly #tx: Transaction
  readonly #addEvents: WriteScope['addEvents']
  readonly #reader: Reader
  readonly #locked = new Map<string, Locked>()
  /** The events of this transaction by ID. An erasure replaces them. */
  readonly #appended = new Map<string, EventRow>()
  readonly #unsent: { readonly statement: Statement; readonly locked: Locked }[] = []
  #queue: Promise<unknown> = Promise.resolve()
  #isOpen = true

  constructor(context: ServiceContext, tx: Transaction, addEvents: WriteScope['addEvents']) {
    this.#context = context
    this.#tx = tx
    this.#addEvents = addEvents
    this.#reader = new Reader(context, tx)
  }

  /** The events that this transaction has appended, in order. */
  get appended(): readonly EventRow[] {
    return [...this.#appended.values()]
  }

  /** Runs a read after the earlier operations, so that it sees their events. */
  read<T>(work: (reader: Reader) => Promise<T>): Promise<T> {
    return this.#enqueue(async () => {
      await this.flush()
      return work(this.#reader)
    })
  }

  async load(stream: Stream, id: string): Promise<StreamState<unknown>> {
    const key = keyOf(this.#context, stream, id)
    return this.#enqueue(async () => {
      const { state, version } = await this.#load(key)
      return { state, version }
    })
  }

  async append(
    stream: Stream,
    id: string,
    events: UncheckedEvent | readonly UncheckedEvent[],
    options: { readonly expectedVersion?: unknown } = {},
  ): Promise<{ readonly version: number }> {
    const key = keyOf(this.#context, stream, id)
    assertMayAppend(this.#context.service, key)
    checkOptions(stream, options, ['expectedVersion'])
    const expected =
      options.expectedVersion === 'any'
        ? undefined
        : checkInteger(stream, "expectedVersion, unless it is 'any',", options.expectedVersion)
    const checking = startEarly(Promise.all([events].flat().map((each) => checkEvent(key, each))))
    return this.#enqueue(async () => {
      const checked = await checking
      const locked = await this.#lock(key)
      const before = locked.version
      if (expected !== undefined && expected !== before) throw conflict(stream, expected, before)
      this.#buffer(locked, checked)
      const every = stream.snapshot?.every ?? Infinity
      if (Math.floor(locked.version / every) > Math.floor(before / every))
        await this.#snapshotAfterAppend(key)
      return { version: locked.version }
    })
  }

  async erase(
    stream: Stream,
    id: string,
    announcement: UncheckedEvent,
  ): Promise<{ readonly version: number; readonly redacted: number }> {
    const key = keyOf(this.#context, stream, id)
    if (stream.redact === undefined) throw invalidUse(stream, 'declare `redact` to erase it')
    const checking = startEarly(checkEvent(key, announcement))
    return this.#enqueue(async () => {
      const checked = await checking
      const locked = await this.#lock(key)
      if (locked.version === 0) return { version: 0, redacted: 0 }
      await this.flush()
      const redacted = await redactStream(this.#tx, key, locked.version, (row) => {
        const own = this.#appended.get(row.id)
        if (own !== undefined) this.#appended.set(row.id, { ...own, ...row })
      })
      this.#buffer(locked, [checked])
      await this.flush()
      return { version: locked.version, redacted }
    })
  }

  /** Sends the buffered appends now. */
  async flush(): Promise<void> {
    if (this.#unsent.length > 0) await this.#tx.frameworkQueryAll(this.#takeUnsent())
  }

  /** Call it before the handler rolls back to a savepoint, and `flush` before it creates one. */
  beforeRollback(): void {
    // The buffered appends are newer than every savepoint. `close` finds that they are missing
    // (undone-append-prevents-commit).
    this.#takeUnsent()
    // A stream with appends either is still locked, or has lost them and fails the transaction.
    for (const locked of this.#locked.values()) locked.isHeld = locked.sentVersion !== undefined
  }

  #takeUnsent(): readonly Statement[] {
    const unsent = this.#unsent.splice(0)
    for (const { locked } of unsent) locked.sentVersion = locked.version
    return unsent.map(({ statement }) => statement)
  }

  /**
   * Call it after the handler has returned. Queues the buffered appends for the commit, unless the
   * handler's writes are discarded. In that case the transaction may be aborted, so nothing is sent.
   */
  async close({ isDiscarded }: { readonly isDiscarded: boolean }): Promise<void> {
    this.#isOpen = false
    await this.#queue
    if (isDiscarded) return
    await Promise.all([...this.#locked.values()].map((each) => this.#assertNotRolledBack(each)))
    for (const statement of this.#takeUnsent()) this.#tx.beforeCommit(statement)
    for (const { key, version } of this.#locked.values())
      if (version === 0) this.#tx.beforeCommit(deleteIfEmptyStatement(key))
  }

  /**
   * A handler's own savepoint can undo events that were sent, but not their messages (stream-and-outbox-agree,
   * undone-append-prevents-commit).
   */
  async #assertNotRolledBack({ key, sentVersion }: Locked): Promise<void> {
    if (sentVersion === undefined) return
    const own = this.appended.filter(
      (row) => row.stream === key.stream.name && row.streamId === key.id,
    )
    const sent = own.filter(({ version }) => version <= sentVersion)
    if (await areStored(this.#tx, key, sent)) return
    throw invalidUse(key.stream, 'a rollback to a savepoint undid an append. Append outside it')
  }

  /** See `stream-operations-run-in-order`. */
  #enqueue<T>(operation: () => Promise<T>): Promise<T> {
    assert(this.#isOpen, 'streams must be used before the handler returns')
    const result = this.#queue.then(operation)
    this.#queue = result.catch(() => undefined)
    return result
  }

  async #lock(key: StreamKey): Promise<Locked> {
    return this.#findHeld(key) ?? this.#remember(key, await lockStream(this.#tx, key))
  }

  #findHeld(key: StreamKey): Locked | undefined {
    const locked = this.#locked.get(nameOf(key))
    return locked?.isHeld === true ? locked : undefined
  }

  #remember(key: StreamKey, version: number): Locked {
    const locked = this.#findHeld(key) ?? { key, version, isHeld: true }
    this.#locked.set(nameOf(key), locked)
    return locked
  }

  async #load(key: StreamKey, { shouldSnapshot = false } = {}): Promise<Folded> {
    const isLocked = this.#findHeld(key) !== undefined
    if (isLocked) await this.flush()
    const folded = await foldAndCheck(this.#context, this.#tx, key, { shouldLock: !isLocked })
    this.#remember(key, folded.version)
    const every = key.stream.snapshot?.every ?? Infinity
    if (shouldSnapshot || folded.eventsRead >= every) await this.#snapshot(key, folded)
    return folded
  }

  /** The events are already appended, so only a failure of the database may fail the call. */
  async #snapshotAfterAppend(key: StreamKey): Promise<void> {
    try {
      await this.#load(key, { shouldSnapshot: true })
    } catch (error) {
      if (findDatabaseError(error) !== undefined) throw error
      this.#reportNoSnapshot(key, error)
    }
  }

  async #snapshot(key: StreamKey, folded: Folded): Promise<void> {
    if (hasStaleSnapshots(this.#context, key.stream)) return
    const result = await snapshotStatement(this.#context, key, folded)
    if (result instanceof HoldfastError) this.#reportNoSnapshot(key, result)
    else await this.#tx.frameworkQueryAll([result])
  }

  #reportNoSnapshot(key: StreamKey, error: unknown): void {
    const traceId = currentContext()?.trace.traceId
    reportError(this.#context, `snapshot ${key.stream.name}`, error, { traceId })
  }

  #buffer(locked: Locked, events: readonly CheckedEvent[]): void {
    if (events.length === 0) return
    const { world } = this.#context
    const { stream, tenant, id: streamId } = locked.key
    const common = {
      stream: stream.name,
      tenant,
      streamId,
      recordedAtMs: Math.floor(world.clock.wallMs()),
    }
    const added = events.map(({ event: type, payload = null, payloadVersion }, index) => {
      const { id, hlc } = createEventId(world)
      const version = locked.version + 1 + index
      const stored = {
        id,
        hlc,
        atMs: common.recordedAtMs,
        position: formatPosition(tenant, version),
      }
      const row = { ...common, id, version, type, payloadVersion, payload: JSON.stringify(payload) }
      const resolve = () => {
        const current: unknown = JSON.parse((this.#appended.get(id) ?? row).payload)
        return { event: type, key: orderingKeyOf(tenant, streamId), payload: current, stored }
      }
      return { row, resolve, bytes: Buffer.byteLength(row.payload) }
    })
    // This throws if the transaction has too many events, so nothing is changed before it (stream-and-outbox-agree).
    this.#addEvents(added)
    const rows = added.map(({ row }) => row)
    for (const row of rows) this.#appended.set(row.id, row)
    this.#unsent.push({ statement: appendStatement(locked.key, rows), locked })
    locked.version += rows.length
  }
}

const nameOf = (key: StreamKey): string => keyParams(key).join('\0')

/** Keeps a rejection from being reported as unhandled before the queue awaits it. */
function startEarly<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined)
  return promise
}

function conflict({ name }: Stream, expectedVersion: number, actualVersion: number): HoldfastError {
  const data: VersionConflict = { stream: name, expectedVersion, actualVersion }
  const expectation = expectedVersion === 0 ? 'not to exist' : `to have version ${expectedVersion}`
  return new HoldfastError('HF_STREAM_VERSION_CONFLICT', {
    detail: `the stream '${name}' was expected ${expectation}, but it has version ${actualVersion}`,
    data,
    retryHint: 'never',
  })
}
