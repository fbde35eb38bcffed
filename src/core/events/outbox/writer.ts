/**
 * Writes the events that a handler emitted to the outbox, in the handler's own transaction.
 *
 * Because the rows commit with the handler's changes, an event is never lost and never describes a
 * change that was rolled back. There is one row per message and subscriber, so an unavailable
 * subscriber does not delay the others.
 *
 * Invariants:
 *   outbox-rows-share-the-transaction: The rows are written only through the handler's transaction, so they exist if
 *     and only if it commits.
 *   sequence-order-is-commit-order: For each key of an edge, `seq` order is commit order. The key's lock is taken
 *     before `seq` is allocated and is held until the transaction ends.
 *   key-locks-cannot-deadlock: Locks are taken last and in a fixed order, so they are held briefly and cannot deadlock
 *     with each other.
 *   relay-wakes-after-commit: `afterCommit` emits telemetry and wakes the relay. It is called only after the commit.
 *   every-active-subscription-gets-rows: The statement writes a row for every active subscription, including those that
 *     this release does not declare (`subscriptions.ts`). It therefore runs even if the release knows no subscriber.
 *
 * Rejected alternative: NOTIFY inside the transaction, which serializes all commits in the cluster
 * (ADR 0005).
 */
import { createHlcUuid, formatHlc, getHybridClock } from '../../base/time/hlc.ts'
import { assert } from '../../base/errors/assert.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import { currentContext } from '../../telemetry/context.ts'
import { formatTraceparent, newTrace, type Trace } from '../../telemetry/trace-context.ts'
import { reportError } from '../../telemetry/report-error.ts'
import { PRODUCER_CONDITION } from '../../db/producer.ts'
import { sqlTag } from '../../db/statement-tags.ts'
import type { Statement } from '../../db/connection.ts'
import type { Transaction } from '../../db/database.ts'
import { producerOf } from '../../model/event-edge.ts'
import { formatTimestamp } from '../../base/world/timestamp.ts'
import type { PendingEvent } from '../../runtime/pending-event.ts'
import { PAYLOAD_BYTES_MAX } from '../../model/serialization/size.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { backlogFor, backlogOf, adjustBacklog, undeclaredEdgesOf } from './backlog.ts'
import { KEY_LENGTH_MAX, partitionOf, type LockSlot, lockSlotOf } from './partition.ts'
import { undeclaredFix } from './subscriptions.ts'
import type { OutboxHeaders } from './stored-event.ts'
import type { Work } from '../../runtime/work.ts'
import { encryptPayload } from '../../encryption/events.ts'

/** Payloads with at least this many characters have their size stored in the headers. */
const LARGE_PAYLOAD_LENGTH_MIN = 4_096

/** Returns the `bytes` header for a large payload, or an empty object for a small one. */
export function buildSizeHeader(json: string): Pick<OutboxHeaders, 'bytes'> {
  return json.length < LARGE_PAYLOAD_LENGTH_MIN
    ? {}
    : { bytes: new TextEncoder().encode(json).length }
}

/** The parts of the service context that the writer needs. */
export interface WriterContext extends Pick<
  Runtime,
  'work' | 'onTelemetry' | 'wake' | 'tracer' | 'onEmitted' | 'keyring'
> {
  readonly world: Pick<Runtime['world'], 'clock' | 'random'>
  /**
   * The key of the cached backlog measurements (`backlog.ts`). Without it, no backlog limit is
   * enforced.
   */
  readonly database?: object
}

/** An outbox insert whose transaction has not committed yet. */
export interface OutboxWrite {
  /** The insert statement, or `undefined` if there are no events. */
  readonly statement: Statement | undefined
  /** The edges on which an event was dropped because their backlog is full. */
  readonly dropped: readonly string[]
  /** Wakes the relay and emits telemetry. Call it only after the commit. */
  afterCommit(): void
}

interface OutgoingMessage {
  readonly id: string
  readonly hlc: string
  readonly pendingEvent: PendingEvent
  /** The payload as JSON, and its version, as they are stored. */
  readonly payloadJson: string
  readonly version: number
  readonly trace: Trace
  /** The edges that are expected to get a row, for the `event.emitted` telemetry event. */
  readonly edges: readonly string[]
  /** The edges that get a row whether or not they are active: this release declares them. */
  readonly declared: readonly string[]
  /** The edges that get no row because their backlog is full. */
  readonly full: readonly string[]
}

/** Writes one row for each message and each edge that carries it, in one round trip. */
export async function writeEvents(
  runtime: WriterContext,
  tx: Pick<Transaction, 'query'>,
  pendingEvents: readonly PendingEvent[],
): Promise<OutboxWrite> {
  const write = prepareOutboxWrite(runtime, pendingEvents)
  const { statement } = write
  if (statement !== undefined) await tx.query(statement.text, statement.params)
  return write
}

const NO_EVENTS: OutboxWrite = { statement: undefined, dropped: [], afterCommit: () => {} }

/**
 * Like `writeEvents`, but the caller executes the statement.
 *
 * @throws HF_OUTBOX_FULL, HF_EVENT_INVALID
 */
export function prepareOutboxWrite(
  runtime: WriterContext,
  pendingEvents: readonly PendingEvent[],
): OutboxWrite {
  if (pendingEvents.length === 0) return NO_EVENTS
  const trace = currentContext()?.trace ?? newTrace(runtime.world.random)
  const dropped: HoldfastError[] = []
  const acceptedByEdge = new Map<string, number>()
  const outgoing = pendingEvents.map((pendingEvent) =>
    routeMessage(runtime, pendingEvent, { trace, dropped, acceptedByEdge }),
  )
  return {
    statement: buildInsert(runtime, outgoing),
    dropped: dropped.flatMap(({ edge }) => edge ?? []),
    afterCommit: () => {
      for (const each of outgoing) if (each.edges.length > 0) reportEmitted(runtime, each)
      for (const each of pendingEvents) runtime.onEmitted?.(each)
      for (const each of dropped) reportDropped(runtime, each)
      if (runtime.database !== undefined)
        for (const [edge, events] of acceptedByEdge) adjustBacklog(runtime.database, edge, events)
      if (acceptedByEdge.size > 0) runtime.wake([...acceptedByEdge.keys()])
    },
  }
}

/** The events that one transaction has emitted so far. */
interface WriteState {
  readonly trace: Trace
  readonly dropped: HoldfastError[]
  /** The number of accepted events per edge. */
  readonly acceptedByEdge: Map<string, number>
}

/**
 * Records the creation of an event, and returns the trace context that the event carries. The span
 * ends before the commit, because the event is also delivered if the commit is never confirmed.
 */
function traceCreation(
  { tracer, work }: WriterContext,
  pendingEvent: PendingEvent,
  id: string,
  fallback: Trace,
): Trace {
  const parent = pendingEvent.trace ?? fallback
  if (tracer?.isEnabled !== true) return parent
  const event = `${work.name}.${pendingEvent.event}`
  const attributes = {
    'messaging.system': 'holdfast',
    'messaging.operation.type': 'create',
    'messaging.operation.name': 'emit',
    'messaging.destination.name': event,
    'messaging.message.id': id,
  }
  const span = tracer.start(parent, { name: `emit ${event}`, kind: 'producer', attributes })
  span?.end()
  return span ?? parent
}

/** Builds the message for an event and selects its edges from those that this process knows. */
function routeMessage(
  runtime: WriterContext,
  pendingEvent: PendingEvent,
  writeState: WriteState,
): OutgoingMessage {
  const own = findDeclaredEdges(runtime, pendingEvent.event)
  const others = undeclaredEdgesOf(runtime.database, `${runtime.work.name}.${pendingEvent.event}`)
  const known = [...own, ...others]
  const edges = known.filter((edge) => admitEvent(runtime, edge, pendingEvent, writeState))
  const full = known.filter((edge) => !edges.includes(edge))
  const declared = own.filter((edge) => edges.includes(edge))
  const { id, hlc } = pendingEvent.stored ?? pendingEvent.identity ?? createEventId(runtime.world)
  const { payloadJson, version } = serializePayload(runtime, pendingEvent, id)
  const trace = traceCreation(runtime, pendingEvent, id, writeState.trace)
  return { id, hlc, pendingEvent, payloadJson, version, trace, edges, declared, full }
}

/** Returns the ID and the HLC timestamp of a new event. */
export function createEventId({ clock, random }: WriterContext['world']): {
  readonly id: string
  readonly hlc: string
} {
  const hlc = getHybridClock(clock).tick()
  return { id: createHlcUuid(hlc, random), hlc: formatHlc(hlc) }
}

/** Systems are immutable, so the edges of each event type are computed once. */
const edgesByWork = new WeakMap<Work, Map<string, readonly string[]>>()

/** Returns the names of the edges that carry the event. */
function findDeclaredEdges({ work }: WriterContext, event: string): readonly string[] {
  const known = edgesByWork.getOrInsertComputed(work, () => new Map<string, readonly string[]>())
  const name = `${work.name}.${event}`
  const found =
    known.get(name) ??
    work.eventEdges
      .filter((edge) => producerOf(edge) === work.name && edge.events.includes(event))
      .map((edge) => edge.name)
  known.set(name, found)
  return found
}

/**
 * Serializes the payload and checks its size, so that an event too large for its consumer never
 * enters the outbox.
 */
function serializePayload(
  { work, keyring }: WriterContext,
  { event, key, payload }: PendingEvent,
  id: string,
): Pick<OutgoingMessage, 'payloadJson' | 'version'> {
  const declared = work.events['~contract'].operations[event]
  assert(declared?.kind === 'event', `${work.name}.${event} must be an event`)
  const json = JSON.stringify(payload ?? null)
  const encrypted =
    keyring &&
    encryptPayload(keyring, { id, event: `${work.name}.${event}`, version: declared.version }, json)
  const payloadJson = encrypted ? JSON.stringify(encrypted.payload) : json
  const { version } = encrypted ?? declared
  // A UTF-16 code unit takes at most three bytes in UTF-8, so short payloads need not be encoded.
  const bytes =
    3 * payloadJson.length <= PAYLOAD_BYTES_MAX ? 0 : new TextEncoder().encode(payloadJson).length
  if (bytes <= PAYLOAD_BYTES_MAX && key.length <= KEY_LENGTH_MAX) return { payloadJson, version }
  const isLarge = bytes > PAYLOAD_BYTES_MAX
  const form = encrypted ? ' when it is encrypted' : ''
  throw new HoldfastError('HF_EVENT_INVALID', {
    detail: isLarge
      ? `${work.name}.${event} has ${bytes} bytes${form}, the limit is ${PAYLOAD_BYTES_MAX}`
      : `the key of ${work.name}.${event} has ${key.length} characters, the limit is ${KEY_LENGTH_MAX}`,
    fix: isLarge
      ? 'Store the large data elsewhere and emit a reference to it.'
      : 'Use a shorter ordering key.',
  })
}

/**
 * Returns true if the edge's backlog has room for the event. A dropped event is added to `dropped`.
 * @throws HF_OUTBOX_FULL
 */
function admitEvent(
  runtime: WriterContext,
  edge: string,
  { event: name, account }: PendingEvent,
  { dropped, acceptedByEdge }: WriteState,
): boolean {
  const { database, work } = runtime
  const event = work.events['~contract'].operations[name]
  const measured = database && backlogOf(database, edge)
  const backlog = measured && backlogFor(measured, account)
  const own = acceptedByEdge.get(edge) ?? 0
  acceptedByEdge.set(edge, own + 1)
  if (event?.kind !== 'event' || backlog === undefined) return true
  const { eventsMax, ageMsMax, overflow } = event.backlog
  const isLong = backlog.events + own >= eventsMax
  if (!isLong && backlog.oldestMs < ageMsMax) return true
  acceptedByEdge.set(edge, own)
  const limit = isLong ? `${eventsMax} events` : `${ageMsMax} ms`
  const error = new HoldfastError('HF_OUTBOX_FULL', {
    edge,
    detail:
      `${backlog.events + own} events are pending, the oldest for ${Math.round(backlog.oldestMs)} ms; ` +
      `the limit of ${work.name}.${name} is ${limit}`,
    retryAfterMs: 1_000,
    ...(findDeclaredEdges(runtime, name).includes(edge) ? {} : { fix: undeclaredFix(edge) }),
  })
  if (overflow === 'reject') throw error
  dropped.push(error)
  return false
}

/** Returns the lock slots of all emitted keys. */
function collectLockSlots(
  { work }: WriterContext,
  outgoing: readonly OutgoingMessage[],
): readonly LockSlot[] {
  const keyed = outgoing.filter(({ pendingEvent }) => pendingEvent.key !== '')
  return sortDistinct(keyed.map(({ pendingEvent }) => lockSlotOf(work.name, pendingEvent.key)))
}

/**
 * Removes duplicate slots and sorts the rest, so that all transactions lock them in the same order.
 */
function sortDistinct(slots: readonly LockSlot[]): LockSlot[] {
  const distinct = new Map(slots.map((each) => [`${each.space}:${each.slot}`, each]))
  return [...distinct.values()].toSorted((a, b) => a.space - b.space || a.slot - b.slot)
}

function createHeaderBuilder({
  work,
  world,
}: WriterContext): (outgoing: OutgoingMessage) => OutboxHeaders {
  const wallMs = world.clock.wallMs()
  return ({ pendingEvent, hlc, trace, payloadJson, version }) => {
    return {
      event: `${work.name}.${pendingEvent.event}`,
      traceparent: formatTraceparent(trace),
      time: formatTimestamp(pendingEvent.stored?.atMs ?? computeDueTimeMs(pendingEvent, wallMs)),
      hlc,
      ...(pendingEvent.principal === undefined ? {} : { principal: pendingEvent.principal }),
      ...(pendingEvent.account === undefined ? {} : { account: pendingEvent.account }),
      ...(pendingEvent.tenant === undefined ? {} : { tenant: pendingEvent.tenant }),
      ...(pendingEvent.origins === undefined ? {} : { origins: pendingEvent.origins }),
      ...(version === 1 ? {} : { version }),
      ...(pendingEvent.stored === undefined
        ? {}
        : { streamPosition: pendingEvent.stored.position }),
      ...buildSizeHeader(payloadJson),
    }
  }
}

function computeDueTimeMs({ due }: PendingEvent, wallMs: number): number {
  if (due === undefined) return wallMs
  return 'atMs' in due ? Math.max(due.atMs, wallMs) : wallMs + due.afterMs
}

/** One message, as the parameters of the insert. Lists of edges are separated by commas. */
interface InsertRow {
  readonly declared: string
  /** The edges that the insert must not take from the active subscriptions. */
  readonly excluded: string
  readonly event: string
  readonly partition: number
  readonly id: string
  readonly key: string
  readonly payloadJson: string
  readonly headers: string
  readonly afterMs: number | null
  readonly atMs: number | null
}

/** The order of the parameters $1 to $8 in all inserts. */
const FIELDS = [
  'declared',
  'excluded',
  'event',
  'partition',
  'id',
  'key',
  'payloadJson',
  'headers',
] as const

function buildInsert(runtime: WriterContext, outgoing: readonly OutgoingMessage[]): Statement {
  const buildHeaders = createHeaderBuilder(runtime)
  const rows = outgoing.map((each) => buildRow(each, buildHeaders(each)))
  const slots = collectLockSlots(runtime, outgoing)
  const [first] = rows
  const statement =
    first !== undefined && rows.length === 1 && first.afterMs === null && first.atMs === null
      ? buildSingleInsert(first, slots[0])
      : buildBatchInsert(rows, slots)
  // The plan can be cached: the insert reads only `hf.active_subscription`, a view of constants, so
  // it does not depend on the size of any table.
  return { ...statement, isPlannedOnce: true }
}

function buildRow(
  { id, pendingEvent: { key, due }, payloadJson, declared, full }: OutgoingMessage,
  headers: OutboxHeaders,
): InsertRow {
  return {
    declared: declared.join(','),
    excluded: [...declared, ...full].join(','),
    event: headers.event,
    partition: partitionOf({ key, id }),
    id,
    key,
    payloadJson,
    headers: JSON.stringify(headers),
    afterMs: due && 'afterMs' in due ? due.afterMs : null,
    atMs: due && 'atMs' in due ? due.atMs : null,
  }
}

/** Builds the insert for the common case of a single message without a delay. */
function buildSingleInsert(row: InsertRow, slot: LockSlot | undefined): Statement {
  const params = FIELDS.map((field) => row[field])
  return slot === undefined
    ? { text: INSERT_ONE, params }
    : { text: INSERT_ONE_LOCKED, params: [...params, slot.space, slot.slot] }
}

function buildBatchInsert(rows: readonly InsertRow[], slots: readonly LockSlot[]): Statement {
  const params = [
    ...FIELDS.map((field) => rows.map((row) => row[field])),
    rows.map((row) => row.afterMs),
    rows.map((row) => row.atMs),
    ...(slots.length === 0
      ? []
      : [slots.map((each) => each.space), slots.map((each) => each.slot)]),
  ]
  return { text: slots.length === 0 ? INSERT : INSERT_LOCKED, params }
}

/**
 * Returns SQL for the edges of one message: the declared ones, and all others with an active
 * subscription.
 */
const selectTargetEdges = (declared: string, excluded: string, event: string): string => `(
    select unnest(string_to_array(${declared}, ','))
    union all
    select active.edge
    from hf.active_subscription as active
    where active.event = ${event}
      and active.edge <> all(string_to_array(${excluded}, ','))
  ) as target(edge)`

/**
 * One row for each message of a batch and each of its edges. `order by` makes `seq` follow the order in which
 * the handler emitted.
 *
 * - $1 to $8: an array for each of `FIELDS`.
 * - $9, $10: each message's delay and due time in milliseconds, or null.
 */
const ROWS = `
  unnest($1::text[], $2::text[], $3::text[], $4::int[], $5::text[], $6::text[], $7::text[],
      $8::text[], $9::float8[], $10::float8[])
    with ordinality as message(declared, decided, event, partition, id, key, payload, headers, after_ms, at_ms, place)
  cross join lateral ${selectTargetEdges('message.declared', 'message.decided', 'message.event')}
  where ${PRODUCER_CONDITION}
  order by place`

/**
 * The values of an outbox row. A due time in the past becomes the current time, because it could otherwise be
 * below a watermark (no-row-below-the-watermark in `low-watermark.ts`).
 */
const COLUMNS = `
  select edge, partition, id, key, payload::jsonb, headers::jsonb,
    case
      when after_ms is not null then clock_timestamp() + after_ms * interval '1 millisecond'
      when at_ms is not null then greatest(to_timestamp(at_ms / 1000), clock_timestamp())
    end`

const INSERT_INTO = `insert into hf.outbox (edge, partition, id, key, payload, headers, due_at)`

/** Inserts a batch of messages that have no ordering keys. */
const INSERT = `${INSERT_INTO} ${COLUMNS} from ${ROWS}`

/**
 * Returns the aggregates that lock a `LockSlot`. Advisory locks belong to the whole database, so the table's OID keeps
 * its environments apart. Version 0.4 locks the slot without the OID, and the shared lock waits for that.
 */
const lockSlotSql = (space: string, slot: string): string => `
  count(pg_advisory_xact_lock_shared(${space}, ${slot})) as earlier,
  count(pg_advisory_xact_lock(${space} # 'hf.outbox'::regclass::oid::int, ${slot})) as own`

/**
 * Locks the ordering keys of a batch, and then inserts it (sequence-order-is-commit-order). $11 and $12 have the two
 * halves of each `LockSlot`.
 *
 * `seq` is allocated for the rows that the join produces, and it produces none until all locks are acquired.
 */
const INSERT_LOCKED = `${INSERT_INTO} ${COLUMNS}
  from (
    select ${lockSlotSql('space', 'slot')}
    from unnest($11::int[], $12::int[]) as wanted(space, slot)
  ) as held, ${ROWS} ${sqlTag('emit')}`

/**
 * Inserts one message that has no delay. $1 to $8 are its `FIELDS`. Without array parameters and sorting, it
 * costs the server much less than a batch of one.
 */
const insertOneSql = (joined = ''): string => `
  insert into hf.outbox (edge, partition, id, key, payload, headers)
  select edge, $4::int, $5::text, $6::text, $7::text::jsonb, $8::text::jsonb
  from ${selectTargetEdges('$1::text', '$2::text', '$3::text')}${joined}
  where ${PRODUCER_CONDITION}`

const INSERT_ONE = insertOneSql()

/** Like `INSERT_ONE`, but first locks the `LockSlot` in $9 and $10, as `INSERT_LOCKED` does. */
const INSERT_ONE_LOCKED = `${insertOneSql(`,
    (select ${lockSlotSql('$9::int', '$10::int')}) as held`)} ${sqlTag('emit')}`

function reportDropped(runtime: WriterContext, error: HoldfastError): void {
  reportError(runtime, `drop ${error.edge}`, error)
}

function reportEmitted(
  runtime: WriterContext,
  { id, pendingEvent, trace, edges }: OutgoingMessage,
): void {
  runtime.onTelemetry({
    type: 'event.emitted',
    service: runtime.work.name,
    event: `${runtime.work.name}.${pendingEvent.event}`,
    id,
    key: pendingEvent.key,
    edges,
    ...(pendingEvent.due === undefined ? {} : { isDelayed: true }),
    traceId: trace.traceId,
  })
}

/** The channel that relays listen on. Like a table's name, it differs between services. */
export const OUTBOX_CHANNEL = 'hf.outbox'
