/**
 * A projection keeps tables of a service up to date with the events of its streams (ADR 0058).
 */
import type { Use } from '../../../core/model/dependency.ts'
import type { SqlExecutor } from '../../../core/model/executor.ts'
import { deepFreeze } from '../../../core/model/freeze.ts'
import type { Logger } from '../../../core/model/logger.ts'
import { assertKnownOptions, assertOneOf, invalidDeclaration } from '../../../core/model/options.ts'
import { findCallerLocation } from '../../../core/model/source-location.ts'
import type { DeclaredEvent, RecordedEvent, Stream } from './stream.ts'

/** The context of a projection. It cannot emit or call, so a rebuild repeats no side effect. */
export interface ProjectionContext<E extends DeclaredEvent, Tx> {
  /** The transaction, which also records that the events were applied. */
  readonly tx: Tx
  /**
   * At least one event. The events of one stream are in order and without gaps. The order across
   * streams and the division into batches differ in a rebuild, so the result must not depend on them.
   * In a sharded service, all belong to one bucket, and `apply` must use only the rows of their keys.
   */
  readonly events: readonly RecordedEvent<E>[]
  /** In a service with `tenancy`, the tenant of all `events`. `tx` is confined to it. */
  readonly tenant: string | undefined
  /** Returns one of the service's `dependencies`. */
  readonly use: Use
  /** Writes log lines that carry the trace, service and operation. */
  readonly log: Logger
}

/** The source, the tables and the code of one version of a projection. */
export interface ProjectionOptions<S extends Stream, Tx> {
  /** The streams whose events are applied, from their first event on. */
  readonly streams: readonly S[]
  /**
   * The tables that `apply` writes, as `name` or `schema.name`. A migration creates them, and
   * nothing else may write to them, including another version. A rebuild deletes their rows.
   * Changing this list requires a new version.
   */
  readonly tables: readonly string[]
  /**
   * A positive integer. A new version is built from the first event while the others keep running.
   *
   * @defaultValue 1
   */
  readonly version?: number
  /**
   * With `'async'`, a background worker applies events shortly after they commit. With `'inline'`,
   * the transaction that appends them does so after its handler has returned, and fails if `apply` does.
   *
   * @defaultValue 'async'
   */
  readonly mode?: 'async' | 'inline'
  /**
   * The most events in one background transaction, 1 to 10,000. A batch also ends at 4 MiB of
   * payloads, and must finish within 10 seconds.
   *
   * @defaultValue 1,000
   */
  readonly batchSize?: number
  /**
   * What happens if `apply` throws for an event. With `'stop'`, all streams wait for that event, which is
   * retried with a backoff of up to one minute. With `'park-stream'`, only its own stream waits, and the
   * backoff is up to one hour. That needs `mode: 'async'`, and rows that do not require those of other streams.
   *
   * @defaultValue 'stop'
   */
  readonly onError?: 'stop' | 'park-stream'
  /** Applies events to the tables. Its writes commit exactly once for each event. */
  readonly apply: (context: ProjectionContext<S['events'][number], Tx>) => Promise<void> | void
}

/** One declared version of a projection. */
export interface Projection<Tx = never> {
  readonly name: string
  readonly version: number
  readonly streams: readonly Stream[]
  readonly tables: readonly string[]
  readonly mode: 'async' | 'inline'
  readonly batchSize: number
  readonly onError: 'stop' | 'park-stream'
  readonly apply: (context: ProjectionContext<never, Tx>) => Promise<void> | void
  /** The file and line of the declaration, if the stack trace provides them. */
  readonly location: string | undefined
}

/** The `projections` object that handlers receive. */
export interface ProjectionReader {
  /**
   * Returns the version whose tables this transaction should read: the highest one that this
   * release declares and that has been built. A version that is over 5 seconds behind yields to one
   * that is not, and an inline version counts only while it includes every committed event. If the version
   * has stopped, or has parked a stream that the caller could read, the response is marked as degraded.
   *
   * @throws HF_PROJECTION_NOT_READY (effect none) if there is no such version yet.
   * @throws HF_DECLARATION_INVALID if the service declares no projection with this name.
   * @example
   * const version = await projections.version('balances')
   * const { rows } = await tx.query(`select cents from balance_v${version} where id = $1`, [id])
   */
  version(name: string): Promise<number>
}

declare module '../../../core/model/handler.ts' {
  interface TransactionContext<C, Tx> {
    /** Chooses the version of a projection to read. */
    readonly projections: ProjectionReader
  }
}

const NAME_PATTERN = /^[a-z][A-Za-z0-9]{0,62}$/
const TABLE_PATTERN = /^(?:[A-Za-z_]\w{0,62}\.)?[A-Za-z_]\w{0,62}$/
const BATCH_SIZE = { default: 1_000, max: 10_000 }
const VERSION_MAX = 2 ** 31 - 1

/**
 * Declares one version of a projection. List it in the service's `projections`
 * (docs/services/projections.md).
 *
 * @experimental This API can change in any minor version.
 * @throws HF_DECLARATION_INVALID if an option is unknown or invalid.
 * @see The cursor is the tick algorithm of PgQ (Kreen, PGCon 2009).
 * @example
 * projection('deposits', {
 *   streams: [account],
 *   tables: ['deposit'],
 *   apply: async ({ tx, events }) => {
 *     for (const { id, type, data } of events)
 *       if (type === 'deposited') await tx.query('insert into deposit values ($1, $2)', [id, data.cents])
 *   },
 * })
 */
export function projection<S extends Stream, Tx = SqlExecutor>(
  name: string,
  options: ProjectionOptions<S, Tx>,
): Projection<Tx> {
  const where = `projection '${name}'`
  assertKnownOptions(where, options, [
    'streams',
    'tables',
    'version',
    'mode',
    'batchSize',
    'onError',
    'apply',
  ])
  const { streams, tables, version = 1, mode = 'async', apply } = options
  const { batchSize = BATCH_SIZE.default, onError = 'stop' } = options
  const check = (isValid: boolean, problem: string): void => {
    if (!isValid) throw invalidDeclaration(where, problem)
  }
  check(NAME_PATTERN.test(name), `the name must match ${NAME_PATTERN.source}`)
  check(
    isSet(streams) && streams.every((each) => typeof each?.evolve === 'function'),
    'streams must list one or more distinct streams',
  )
  check(
    isSet(tables) && tables.every((each) => typeof each === 'string' && TABLE_PATTERN.test(each)),
    "tables must list one or more distinct tables, each as 'name' or 'schema.name' without quotes",
  )
  check(isInRange(version, VERSION_MAX), `version must be a positive integer, but is ${version}`)
  check(
    isInRange(batchSize, BATCH_SIZE.max),
    `batchSize must be an integer from 1 to ${BATCH_SIZE.max}, but is ${batchSize}`,
  )
  check(typeof apply === 'function', 'apply must be a function')
  assertOneOf(where, 'mode', mode, ['async', 'inline'])
  assertOneOf(where, 'onError', onError, ['stop', 'park-stream'])
  check(
    mode === 'async' || onError === 'stop',
    "onError: 'park-stream' needs mode: 'async', because an inline projection fails the command instead",
  )
  return deepFreeze({
    name,
    version,
    streams: [...streams],
    tables: [...tables],
    mode,
    batchSize,
    onError,
    apply,
    location: findCallerLocation(),
  })
}

function isSet(values: readonly unknown[]): boolean {
  return Array.isArray(values) && values.length > 0 && new Set(values).size === values.length
}

function isInRange(value: number, max: number): boolean {
  return Number.isInteger(value) && value >= 1 && value <= max
}

/** Identifies one version of a projection within its service. */
export type ProjectionId = Pick<Projection, 'name' | 'version'>

/** Returns the name of a version in messages and commands, such as `balances@2`. */
export function projectionLabel({ name, version }: ProjectionId): string {
  return `${name}@${version}`
}

/** Returns the name of a version in logs, such as `bank.projection:balances@2`. */
export function projectionOperation(serviceName: string, id: ProjectionId): string {
  return `${serviceName}.projection:${projectionLabel(id)}`
}

/**
 * Checks that a service's projections read its own streams and share no table.
 *
 * @throws HF_DECLARATION_INVALID
 */
export function checkProjections(
  where: string,
  projections: readonly Projection[],
  streams: readonly Stream[],
): readonly Projection[] {
  for (const [index, each] of projections.entries()) {
    const subject = `the projection ${projectionLabel(each)}`
    const foreign = each.streams.find((one) => !streams.includes(one))
    if (foreign !== undefined) {
      throw invalidDeclaration(
        where,
        `${subject} reads the stream '${foreign.name}', which is not in the service's \`streams\``,
      )
    }
    for (const other of projections.slice(0, index)) {
      if (projectionLabel(other) === projectionLabel(each))
        throw invalidDeclaration(where, `${subject} is declared twice`)
      const table = each.tables.find((one) => other.tables.includes(one))
      if (table === undefined) continue
      throw invalidDeclaration(
        where,
        `${subject} and ${projectionLabel(other)} both write the table ${table}. Give each its own tables`,
      )
    }
  }
  return projections
}
