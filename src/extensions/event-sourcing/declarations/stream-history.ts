/**
 * The query through which a service offers the history of a stream to followers in other services.
 */
import { type NoRefusals, type Query, query } from '../../../calls/model/contract.ts'
import type { Schema } from '../../../core/model/schema.ts'

/** Identifies an event. The history is ordered by these fields. */
export interface HistoryPosition {
  /** Empty if the owner has no `tenancy`. */
  readonly tenant: string
  readonly streamId: string
  readonly version: number
}

/** Asks for one page of the history. */
export interface HistoryRequest {
  /** The names of the events to return. The caller must subscribe to each of them. */
  readonly types: readonly string[]
  /** The page starts after this event. @defaultValue the beginning */
  readonly after?: HistoryPosition
  /** If true, the page has only events of the stream that `after` names. @defaultValue false */
  readonly isSingleStream?: boolean
}

/** A stored event. It has only a position if its type was not requested. */
export interface HistoryEntry extends HistoryPosition {
  readonly event?: {
    readonly id: string
    readonly type: string
    /** The JSON as it is stored. The follower upcasts it with its own copy of the contract. */
    readonly payload: unknown
    readonly payloadVersion: number
    readonly recordedAtMs: number
  }
}

/** One page of the history. */
export interface HistoryPage {
  readonly entries: readonly HistoryEntry[]
  /** True if no further event existed when the page was read. */
  readonly isLast: boolean
}

/** The query that `streamHistory` declares. */
export type HistoryQuery = Query<Schema<HistoryRequest>, Schema<HistoryPage>, NoRefusals>

/**
 * Declares the query from which followers read a stream's history. It has no public route, and only
 * services that declare an edge to it can call it. Implement it with `streams.feed`.
 *
 * @experimental This API can change in any minor version.
 * @example
 * const bank = contract('bank', { deposited, withdrawn, history: streamHistory() })
 */
export function streamHistory(): HistoryQuery {
  return query({ input: REQUEST, output: PAGE })
}

/** Returns true if the operation was declared with `streamHistory`. */
export function isHistoryQuery(operation: object | undefined): boolean {
  return operation !== undefined && 'input' in operation && operation.input === REQUEST
}

type Check = (value: unknown) => boolean

/** A tenant has up to 255 characters, and each can take two UTF-16 code units. */
const TEXT_LENGTH_MAX = 2 * 255

const isText: Check = (value) =>
  typeof value === 'string' &&
  value.length <= TEXT_LENGTH_MAX &&
  value.isWellFormed() &&
  !value.includes('\0')
const isCount: Check = (value) =>
  typeof value === 'number' && Number.isInteger(value) && value >= 0 && value < 2 ** 31
const isBoolean: Check = (value) => typeof value === 'boolean'

function optional(check: Check): Check {
  return (value) => value === undefined || check(value)
}

function listOf(check: Check): Check {
  return (value) => Array.isArray(value) && value.length <= 1_000 && value.every(check)
}

function objectWith(fields: Readonly<Record<string, Check>>): Check {
  return (value) =>
    typeof value === 'object' &&
    value !== null &&
    Object.entries(fields).every(([name, check]) => check(Reflect.get(value, name)))
}

/** The runtime cannot depend on a schema library. */
function schemaOf<T>(expected: string, check: Check): Schema<T> {
  const validate = (value: unknown) =>
    // `check` has tested each field of `T`.
    check(value) ? { value: value as T } : { issues: [{ message: `expected ${expected}` }] }
  return { '~standard': { version: 1, vendor: 'holdfast', validate } }
}

const POSITION = { tenant: isText, streamId: isText, version: isCount }

const REQUEST = schemaOf<HistoryRequest>(
  '{ types, after?: { tenant, streamId, version }, isSingleStream? }',
  objectWith({
    types: listOf(isText),
    after: optional(objectWith(POSITION)),
    isSingleStream: optional(isBoolean),
  }),
)

const EVENT = { id: isText, type: isText, payloadVersion: isCount, recordedAtMs: Number.isFinite }

const PAGE = schemaOf<HistoryPage>(
  "a page of a stream's history",
  objectWith({
    entries: listOf(objectWith({ ...POSITION, event: optional(objectWith(EVENT)) })),
    isLast: isBoolean,
  }),
)
