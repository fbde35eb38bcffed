/**
 * The two ways in which a reconciliation reads an owner's records: a records query, which a Holdfast
 * service declares, and any other query that lists records page by page.
 */
import { parseTimestamp } from '../../../core/base/world/timestamp.ts'
import {
  type CallerInput,
  type CallerOutput,
  type Query,
  query,
} from '../../../calls/model/contract.ts'
import type { EdgeOperation } from '../../../calls/model/edge.ts'
import { assertKnownOptions, invalidDeclaration } from '../../../core/model/options.ts'
import type { Schema } from '../../../core/model/schema.ts'

/** A record as it is compared. Two records agree if their keys and values are the same text. */
export interface ComparedRecord {
  /** Identifies the record on both sides. At most 255 characters. */
  readonly key: string
  /** Everything that must be equal on both sides. At most 1,000 characters. */
  readonly value: string
}

/** The longest key and value of a record, in characters. */
export const RECORD_LENGTH_MAX = { key: 255, value: 1_000 } as const

/** The number of partitions among which records are divided by the hash of their key. */
export const RECORD_PARTITIONS = 4_096

/** Asks for one page of digests or records. Only Holdfast sends it. */
export interface RecordsRequest {
  /** The start of the comparison in ISO 8601. It is the same for both sides. */
  readonly asOf: string
  /** The `next` of the previous page, or null for the first page. */
  readonly after: string | null
  /** The partitions whose records to list, or null for the digests of all partitions. */
  readonly partitions: readonly number[] | null
}

/** One page of digests or records. Only Holdfast reads it. */
export interface RecordsPage {
  readonly digests: readonly (readonly [partition: number, count: number, sum: string])[]
  readonly records: readonly (readonly [key: string, value: string])[]
  /** The last key that the page covers, or null if it is the last page. */
  readonly next: string | null
}

/** The query that `recordsQuery` declares. */
export type RecordsQuery = Query<Schema<RecordsRequest>, Schema<RecordsPage>>

const isText = (value: unknown): value is string => typeof value === 'string'
const isTextOrNull = (value: unknown): boolean => value === null || isText(value)
const isListOf = (value: unknown, isItem: (item: unknown) => boolean): boolean =>
  Array.isArray(value) && value.every(isItem)
const isPartition = (value: unknown): boolean =>
  Number.isInteger(value) && Number(value) >= 0 && Number(value) < RECORD_PARTITIONS
const isDigest = (value: unknown): boolean =>
  Array.isArray(value) &&
  isPartition(value[0]) &&
  Number.isInteger(value[1]) &&
  /^-?\d+$/.test(String(value[2]))

type Field = readonly [isValid: (value: unknown) => boolean, jsonSchema: object]

/** The runtime depends on no schema library, so these two schemas are written by hand. */
function objectSchema<T>(fields: Readonly<Record<keyof T & string, Field>>): Schema<T> {
  const entries = Object.entries<Field>(fields)
  const toJsonSchema = (): object => ({
    type: 'object',
    properties: Object.fromEntries(entries.map(([name, [, schema]]) => [name, schema])),
    required: Object.keys(fields),
  })
  const standard = {
    version: 1,
    vendor: 'holdfast-records',
    jsonSchema: { input: toJsonSchema, output: toJsonSchema },
    validate(value: unknown) {
      const invalid = entries.filter(([name, [isValid]]) => !isValid(Object(value)[name]))
      // Each field of `T` has been checked.
      if (invalid.length === 0) return { value: value as T }
      return { issues: invalid.map(([name]) => ({ message: 'invalid value', path: [name] })) }
    },
  } as const
  return { '~standard': standard }
}

const KEY_OR_NULL: Field = [isTextOrNull, { type: ['string', 'null'] }]
const TUPLES = { type: 'array', items: { type: 'array' } }

const requestSchema = objectSchema<RecordsRequest>({
  asOf: [
    (value) => isText(value) && parseTimestamp(value) !== undefined,
    { type: 'string', format: 'date-time' },
  ],
  after: KEY_OR_NULL,
  partitions: [
    (value) => value === null || isListOf(value, isPartition),
    { type: ['array', 'null'], items: { type: 'integer' } },
  ],
})

const pageSchema = objectSchema<RecordsPage>({
  digests: [(value) => isListOf(value, isDigest), TUPLES],
  records: [
    (value) => isListOf(value, (each) => Array.isArray(each) && isText(each[0]) && isText(each[1])),
    TUPLES,
  ],
  next: KEY_OR_NULL,
})

/**
 * Declares a query through which a reconciliation reads this service's records. Implement it with
 * `selectRecords`. It has no public route, and it always reads from the primary.
 *
 * @experimental This API can change in any minor version.
 * @example
 * const orders = contract('orders', { paidRecords: recordsQuery() })
 */
export function recordsQuery(): RecordsQuery {
  return query({ input: requestSchema, output: pageSchema })
}

/** Returns true for a records query of an edge. */
export function isRecordsQuery(value: unknown): value is EdgeOperation<RecordsQuery> {
  return declaresRecords(Object(value).operation)
}

/** Returns true if `recordsQuery` declared the operation. */
export function declaresRecords(operation: unknown): boolean {
  // The vendor is compared, because the contract may come from another copy of this package.
  const input: Partial<Schema> | undefined = Object(operation).input
  return input?.['~standard']?.vendor === requestSchema['~standard'].vendor
}

/** Describes how to read all pages of a listing. */
export interface PagedRecordsOptions<Op> {
  /** Returns the input for the first page. `asOf` is the start of the comparison. */
  readonly first: (asOf: Date) => CallerInput<Op>
  /** Returns the input for the page after this one, or `undefined` if this one is the last. */
  readonly next: (output: CallerOutput<Op>, input: CallerInput<Op>) => CallerInput<Op> | undefined
  /** Returns the records on a page, in any order. */
  readonly records: (output: CallerOutput<Op>) => readonly ComparedRecord[]
}

/** A side of a reconciliation that `pagedRecords` has declared. */
export interface PagedRecords {
  readonly query: EdgeOperation
  readonly first: (asOf: Date) => unknown
  readonly next: (output: never, input: never) => unknown
  readonly records: (output: never) => readonly ComparedRecord[]
}

/**
 * Lets a reconciliation read records from a query that lists them, such as that of a provider. Each
 * comparison reads all pages, and reads them again if there are more than 100,000 records and some
 * differ.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_DECLARATION_INVALID if the operation is not a query or a function is missing.
 * @example
 * pagedRecords(providerEdge.statement, {
 *   first: () => ({ after: 0 }),
 *   next: ({ lines, next }) => (lines.length === 0 ? undefined : { after: next }),
 *   records: ({ lines }) => lines.map((line) => ({ key: line.id, value: String(line.cents) })),
 * })
 */
export function pagedRecords<Op extends Query>(
  operation: EdgeOperation<Op>,
  options: PagedRecordsOptions<NoInfer<Op>>,
): PagedRecords {
  const names = ['first', 'next', 'records'] as const
  assertKnownOptions('pagedRecords', options, names)
  if (Object(operation).operation?.kind !== 'query')
    throw invalidDeclaration('pagedRecords', 'the first argument must be a query of an edge')
  const missing = names.find((name) => typeof options[name] !== 'function')
  if (missing !== undefined)
    throw invalidDeclaration('pagedRecords', `\`${missing}\` must be a function`)
  return { query: operation, ...options }
}

/**
 * Refuses a fixed `selectRecords` statement that names a projection's table. During a rebuild that
 * table lacks rows, which a reconciliation would take for drift.
 */
export function assertRecordsAvoidProjections(
  where: string,
  handlers: object,
  projections: readonly { readonly name: string; readonly tables: readonly string[] }[],
): void {
  for (const [operation, handler] of Object.entries(handlers)) {
    const statement: unknown = Object(handler)['~statement']
    if (typeof statement !== 'string') continue
    const words = new Set(statement.toLowerCase().split(/\W+/))
    const read = projections.find(({ tables }) =>
      tables.some((table) => words.has(table.toLowerCase().replace(/^.*\./, ''))),
    )
    if (read === undefined) continue
    throw invalidDeclaration(
      where,
      `'${operation}' selects records from the projection '${read.name}', which is incomplete during a rebuild. Pass selectRecords a function that first calls \`await projections.version('${read.name}')\``,
    )
  }
}
