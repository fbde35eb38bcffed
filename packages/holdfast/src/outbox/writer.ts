/**
 * The way into the outbox: what a handler emitted becomes rows, in the handler's own transaction.
 *
 * Intuition: a row that commits with the effect cannot be lost and cannot lie. One row stands for one
 * message and one subscriber, so that a subscriber who is away holds up nobody else.
 *
 * Invariants:
 *   X1. The rows are written through the handler's transaction and no other: they exist if and only
 *       if it commits.
 *   X2. For one key of one edge the order of `seq` is the order of commits: the key's lock is taken
 *       before `seq` is drawn, and held until the transaction has ended.
 *   X3. Locks are taken last and in one order, so they are short and cannot deadlock one another.
 *   X4. `committed` states and wakes, and is called after the commit only.
 *   X5. The statement writes a row for every active subscription, including those that this release does
 *       not declare (`subscriptions.ts`). It therefore runs even if the release knows no subscriber.
 *
 * Rejected: NOTIFY within the transaction, which makes all commits of a cluster queue (ADR 0018).
 */
import { hybridOf, stampedUuid, writeStamp } from '../time/index.ts'
import { assert, HoldfastError } from '../errors/index.ts'
import { currentContext, formatTraceparent, newTrace, type Trace } from '../telemetry/index.ts'
import type { Statement, Transaction } from '../db/index.ts'
import { isoMoment } from '../world/index.ts'
import type { Site } from '../context/index.ts'
import { backlogOf, countOn, undeclaredEdgesOf } from './backlog.ts'
import type { Emission } from './emit-buffer.ts'
import { KEY_LENGTH_MAX, partitionOf, type Slot, slotOf } from './partition.ts'
import { undeclaredFix } from './subscriptions.ts'

/** What stands in the outbox beside the payload; the relay reads it back. */
export interface Head {
  /** `orders.placed`. */
  readonly event: string
  readonly traceparent: string
  /** ISO 8601, of the emitting service's wall clock; of what is delayed, when it is due. */
  readonly time: string
  /** ISO 8601: until then it had no effect. Written when an operator lets it go (`dead-letters.ts`). */
  readonly since?: string
  /** Hybrid stamp of the emission, as text. Rows of older versions have none. */
  readonly stamp?: string
  /** Of the payload's shape. @defaultValue 1 */
  readonly version?: number
  /** Size of a large payload as JSON; a small one is measured when it is read. */
  readonly bytes?: number
}

/** From so many characters on, the head says how large a payload is. */
const LARGE_MIN = 4_096

/** What the head says of the size of a payload. */
export function sizeOf(json: string): Pick<Head, 'bytes'> {
  return json.length < LARGE_MIN ? {} : { bytes: new TextEncoder().encode(json).length }
}

/** What of a site is needed to emit. */
export interface Emitting extends Pick<Site, 'service' | 'system' | 'observe' | 'wake'> {
  readonly world: Pick<Site['world'], 'clock' | 'random'>
  /** Whose backlog was measured (`backlog.ts`); without one there is no bound. */
  readonly database?: object
}

/** Rows that wait for the commit of the transaction that writes them. */
export interface Flushed {
  /** Writes them; `undefined` if there are none. */
  readonly statement: Statement | undefined
  /** The edges that were too full for one of the events, and miss it. */
  readonly shed: readonly string[]
  /** Wakes the relay and states what was emitted. Only after the commit. */
  committed(): void
}

interface Outgoing {
  readonly id: string
  readonly stamp: string
  readonly emission: Emission
  /** Its payload, as JSON. */
  readonly body: string
  readonly trace: Trace
  /** The edges that are expected to get a row, for the `emitted` fact. */
  readonly edges: readonly string[]
  /** The edges that get a row whether or not they are active: this release declares them. */
  readonly declared: readonly string[]
  /** The edges that get no row because their backlog is full. */
  readonly full: readonly string[]
}

/** Writes one row for each message and each edge that carries it, in one round trip. */
export async function flush(
  site: Emitting,
  tx: Pick<Transaction, 'query'>,
  emissions: readonly Emission[],
): Promise<Flushed> {
  const flushed = prepare(site, emissions)
  const { statement } = flushed
  if (statement !== undefined) await tx.query(statement.text, statement.params)
  return flushed
}

/** The same, but the statement is left to the caller. @throws HF_OUTBOX_FULL, HF_EVENT_INVALID */
export function prepare(site: Emitting, emissions: readonly Emission[]): Flushed {
  const trace = currentContext()?.trace ?? newTrace(site.world.random)
  const shed: HoldfastError[] = []
  const taken = new Map<string, number>()
  const outgoing = emissions.map((emission) => addressed(site, emission, { trace, shed, taken }))
  return {
    statement: outgoing.length > 0 ? inserting(site, outgoing) : undefined,
    shed: shed.flatMap(({ edge }) => edge ?? []),
    committed: () => {
      for (const each of outgoing) if (each.edges.length > 0) state(site, each)
      for (const each of shed) stateShed(site, each)
      if (site.database !== undefined)
        for (const [edge, events] of taken) countOn(site.database, edge, events)
      if (taken.size > 0) site.wake([...taken.keys()])
    },
  }
}

/** What one transaction has emitted so far. */
interface Emitted {
  readonly trace: Trace
  readonly shed: HoldfastError[]
  /** Events by edge. */
  readonly taken: Map<string, number>
}

/** The message with the edges that this process knows of. */
function addressed(site: Emitting, emission: Emission, emitted: Emitted): Outgoing {
  const own = carriersOf(site, emission.event)
  const others = undeclaredEdgesOf(site.database, `${site.service.name}.${emission.event}`)
  const known = [...own, ...others]
  const edges = known.filter((edge) => mayTake(site, edge, emission, emitted))
  const full = known.filter((edge) => !edges.includes(edge))
  const declared = own.filter((edge) => edges.includes(edge))
  const body = bodyOf(site, emission)
  const stamp = hybridOf(site.world.clock).tick()
  const id = stampedUuid(stamp, site.world.random)
  const trace = emission.trace ?? emitted.trace
  return { id, stamp: writeStamp(stamp), emission, body, trace, edges, declared, full }
}

/** Systems are frozen, so who carries an event is looked for once, and not among all edges each time. */
const carriers = new WeakMap<Emitting['system'], Map<string, readonly string[]>>()

/** The names of the edges that carry the event. */
function carriersOf({ service, system }: Emitting, event: string): readonly string[] {
  const known = carriers.get(system) ?? new Map<string, readonly string[]>()
  carriers.set(system, known)
  const name = `${service.name}.${event}`
  const found =
    known.get(name) ??
    system.eventEdges
      .filter((edge) => edge.source === service.name && edge.events.includes(event))
      .map((edge) => edge.name)
  known.set(name, found)
  return found
}

/**
 * Bytes of a payload as JSON: its envelope, whose longest part is a key of 1,024 characters, fits into
 * what is left of the 1,048,576 that a consumer reads.
 */
const PAYLOAD_BYTES_MAX = 1_000_000

/** The payload as JSON. An event that is too large for its consumer never enters the outbox. */
function bodyOf({ service }: Emitting, { event, key, payload }: Emission): string {
  const body = JSON.stringify(payload ?? null)
  // No character takes more than three bytes for each of its units.
  const bytes = 3 * body.length <= PAYLOAD_BYTES_MAX ? 0 : new TextEncoder().encode(body).length
  if (bytes <= PAYLOAD_BYTES_MAX && key.length <= KEY_LENGTH_MAX) return body
  const isLarge = bytes > PAYLOAD_BYTES_MAX
  throw new HoldfastError('HF_EVENT_INVALID', {
    detail: isLarge
      ? `${service.name}.${event} has ${bytes} bytes, the limit is ${PAYLOAD_BYTES_MAX}`
      : `the key of ${service.name}.${event} has ${key.length} characters, the limit is ${KEY_LENGTH_MAX}`,
    fix: isLarge
      ? 'Keep what is large in a store, and emit a reference to it.'
      : 'Derive a shorter key.',
  })
}

/** True if the edge takes the event. What is shed is added to `shed`. @throws HF_OUTBOX_FULL */
function mayTake(
  site: Emitting,
  edge: string,
  { event: name }: Emission,
  { shed, taken }: Emitted,
): boolean {
  const { database, service } = site
  const event = service.contract['~contract'].operations[name]
  const waiting = database && backlogOf(database, edge)
  const own = taken.get(edge) ?? 0
  taken.set(edge, own + 1)
  if (event?.kind !== 'event' || waiting === undefined) return true
  const { eventsMax, ageMsMax, full } = event.backlog
  const isLong = waiting.events + own >= eventsMax
  if (!isLong && waiting.oldestMs < ageMsMax) return true
  taken.set(edge, own)
  const limit = isLong ? `${eventsMax} events` : `${ageMsMax} ms`
  const error = new HoldfastError('HF_OUTBOX_FULL', {
    edge,
    detail: `${waiting.events + own} events wait, the oldest for ${Math.round(waiting.oldestMs)} ms; the limit of ${service.name}.${name} is ${limit}`,
    retryAfterMs: 1_000,
    ...(carriersOf(site, name).includes(edge) ? {} : { fix: undeclaredFix(edge) }),
  })
  if (full === 'refuse') throw error
  shed.push(error)
  return false
}

/** The lock slots of all keys that are emitted. */
function slotsOf({ service }: Emitting, outgoing: readonly Outgoing[]): readonly Slot[] {
  const keyed = outgoing.filter(({ emission }) => emission.key !== '')
  return inOrder(keyed.map(({ emission }) => slotOf(service.name, emission.key)))
}

/** Each slot once, in the one order that all transactions keep. */
function inOrder(slots: readonly Slot[]): Slot[] {
  const distinct = new Map(slots.map((each) => [`${each.space}:${each.slot}`, each]))
  return [...distinct.values()].toSorted((a, b) => a.space - b.space || a.slot - b.slot)
}

function headOf({ service, world }: Emitting): (outgoing: Outgoing) => Head {
  const wallMs = world.clock.wallMs()
  const { operations } = service.contract['~contract']
  return ({ emission, stamp, trace, body }) => {
    const event = operations[emission.event]
    assert(event?.kind === 'event', `${service.name}.${emission.event} is an event`)
    return {
      event: `${service.name}.${emission.event}`,
      traceparent: formatTraceparent(trace),
      time: isoMoment(dueMs(emission, wallMs)),
      stamp,
      ...(event.version === 1 ? {} : { version: event.version }),
      ...sizeOf(body),
    }
  }
}

/** How far ahead an event may be emitted, in ms. */
const DELAY_MS_MAX = 366 * 86_400_000

function dueMs({ event, due }: Emission, wallMs: number): number {
  if (due === undefined) return wallMs
  const atMs = 'atMs' in due ? due.atMs : wallMs + due.afterMs
  if (atMs - wallMs <= DELAY_MS_MAX) return Math.max(atMs, wallMs)
  throw new HoldfastError('HF_EVENT_INVALID', {
    detail: `${event} would be delivered in ${Math.round((atMs - wallMs) / 86_400_000)} days, the limit is 366`,
  })
}

/** One message, as the parameters of the insert. Lists of edges are separated by commas. */
interface Row {
  readonly declared: string
  /** The edges that the insert must not take from the active subscriptions. */
  readonly decided: string
  readonly event: string
  readonly part: number
  readonly id: string
  readonly key: string
  readonly body: string
  readonly head: string
  readonly afterMs: number | null
  readonly atMs: number | null
}

/** The order of the parameters $1 to $8 in all inserts. */
const FIELDS = ['declared', 'decided', 'event', 'part', 'id', 'key', 'body', 'head'] as const

function inserting(site: Emitting, outgoing: readonly Outgoing[]): Statement {
  const head = headOf(site)
  const rows = outgoing.map((each) => rowOf(each, head(each)))
  const slots = slotsOf(site, outgoing)
  const [first] = rows
  const statement =
    first !== undefined && rows.length === 1 && first.afterMs === null && first.atMs === null
      ? insertingOne(first, slots[0])
      : insertingAll(rows, slots)
  // The view holds constants, so no plan depends on the size of a table.
  return { ...statement, isPlannedOnce: true }
}

function rowOf({ id, emission: { key, due }, body, declared, full }: Outgoing, head: Head): Row {
  return {
    declared: declared.join(','),
    decided: [...declared, ...full].join(','),
    event: head.event,
    part: partitionOf({ key, id }),
    id,
    key,
    body,
    head: JSON.stringify(head),
    afterMs: due && 'afterMs' in due ? due.afterMs : null,
    atMs: due && 'atMs' in due ? due.atMs : null,
  }
}

/** One message that is due at once, which is what nearly every handler emits. */
function insertingOne(row: Row, slot: Slot | undefined): Statement {
  const params = FIELDS.map((field) => row[field])
  return slot === undefined
    ? { text: INSERT_ONE, params }
    : { text: INSERT_ONE_LOCKED, params: [...params, slot.space, slot.slot] }
}

function insertingAll(rows: readonly Row[], slots: readonly Slot[]): Statement {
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

/** The edges of one message, as SQL: the declared ones, and all others with an active subscription. */
const targets = (declared: string, decided: string, event: string): string => `(
    select unnest(string_to_array(${declared}, ','))
    union all
    select active.edge from hf.active_subscription as active
    where active.event = ${event} and active.edge <> all(string_to_array(${decided}, ','))
  ) as target(edge)`

// `order by` makes `seq` follow the order in which the handler emitted.
const ROWS = `
  unnest($1::text[], $2::text[], $3::text[], $4::int[], $5::text[], $6::text[], $7::text[],
      $8::text[], $9::float8[], $10::float8[])
    with ordinality as message(declared, decided, event, part, id, key, body, head, after_ms, at_ms, place)
  cross join lateral ${targets('message.declared', 'message.decided', 'message.event')}
  order by place`

const COLUMNS = `
  select edge, part, id, key, body::jsonb, head::jsonb, case
    when after_ms is not null then clock_timestamp() + after_ms * interval '1 millisecond'
    when at_ms is not null then to_timestamp(at_ms / 1000) end`

const INSERT_INTO = `insert into hf.outbox (edge, part, id, key, body, head, due_at)`

const INSERT = `${INSERT_INTO} ${COLUMNS} from ${ROWS}`

// `seq` is drawn for the rows that come out of the join, and none does before all locks are counted.
const INSERT_LOCKED = `${INSERT_INTO} ${COLUMNS}
  from (select count(pg_advisory_xact_lock(space, slot))
    from unnest($11::int[], $12::int[]) as wanted(space, slot)) as held, ${ROWS}`

// Without array parameters and sorting, one message costs the server much less.
const INSERT_ONE = `
  insert into hf.outbox (edge, part, id, key, body, head)
  select edge, $4::int, $5::text, $6::text, $7::text::jsonb, $8::text::jsonb
  from ${targets('$1::text', '$2::text', '$3::text')}`

// As above: the row comes out of the join, and so after the lock.
const INSERT_ONE_LOCKED = `${INSERT_ONE},
    (select count(pg_advisory_xact_lock($9::int, $10::int))) as held`

function stateShed(site: Emitting, error: HoldfastError): void {
  site.observe({
    fact: 'failed',
    service: site.service.name,
    work: `shed ${error.edge}`,
    code: error.code,
    error,
    traceId: undefined,
  })
}

function state(site: Emitting, { id, emission, trace, edges }: Outgoing): void {
  site.observe({
    fact: 'emitted',
    service: site.service.name,
    event: `${site.service.name}.${emission.event}`,
    id,
    key: emission.key,
    edges,
    traceId: trace.traceId,
  })
}
