/**
 * The rehearsal: names each handler that uses rows of another bucket, even if they are on its shard.
 *
 * Such a handler works until one of the buckets moves. The rehearsal sits between the interleaver
 * and the backend, so it examines a statement in the transaction and state in which it really runs.
 *
 * Invariants:
 *   every-write-is-examined: Every write that the row fence rejects is reported. A statement is probed for reads the
 *     first `PROBES_FULL` times that foreign rows exist, and then every `PROBE_INTERVAL`th time.
 *   reads-are-probed-immediately-afterward: A statement of a read-only transaction is probed as soon as that
 *     transaction has left the backend, because a probe deletes rows. No other transaction has run in between.
 *   rehearsal-is-invisible: The rehearsal takes no simulated time, and the handler receives the real result.
 */
import { type BucketTable, FOREIGN_ROW_SQLSTATE } from 'holdfast/internal'
import { classifyStatement, hasTag } from '../../database/classify-statement.ts'
import type { QueryRunner } from '../../database/execute.ts'
import type { Postgres, Query } from '../../database/postgres.ts'
import type { QueryResult } from '../../database/transaction-state.ts'
import { findSender, findSenderLine, type Sender } from '../../database/statement-origin.ts'
import {
  findReadTables,
  findTablesWithForeignRows,
  type ProbedStatement,
  type ProbeScope,
} from './row-probe.ts'

const PROBES_FULL = 16
const PROBE_INTERVAL = 4
const STATEMENT_CHARS_MAX = 200

const SETTINGS_SQL = `select coalesce(nullif(current_setting('holdfast.bucket', true), '')::int, -1) as bucket,
  current_setting('role') as role, coalesce(current_setting('holdfast.tenant', true), '') as tenant,
  current_setting('search_path') as path, current_setting('transaction_read_only')::boolean as is_read_only`

const RESTORE_SETTINGS_SQL = `select set_config('holdfast.tenant', $1, true),
  set_config('search_path', $2, true), set_config('role', $3, true)`

/** What the rehearsal of one service needs. */
export interface RehearsalOptions {
  readonly service: string
  readonly tables: readonly BucketTable[]
  /** Called for each statement that a handler runs on a bucket. */
  readonly onBucketUsed: (bucket: number) => void
  readonly report: (operation: string, detail: string) => void
}

/** A statement of a handler, and the transaction that it runs in. */
interface Examined extends ProbedStatement {
  readonly sender: Sender
  readonly scope: ProbeScope
  /** The parameters of `RESTORE_SETTINGS_SQL`, if the transaction is read-only. */
  readonly readOnlySettings: readonly unknown[] | undefined
}

/** The tables in which a statement has used rows outside its bucket. */
interface Access {
  readonly verb: 'read' | 'wrote'
  readonly bucket: number
  readonly tables: readonly string[]
}

/** Examines the statements of one service's handlers on all its shards. */
export class Rehearsal {
  readonly #options: RehearsalOptions
  /** The statements that have run. The interleaver replays them when it resumes a transaction. */
  readonly #completed = new WeakSet<Sender>()
  /** How often each statement has met foreign rows, by operation and text. */
  readonly #counts = new Map<string, number>()

  constructor(options: RehearsalOptions) {
    this.#options = options
  }

  /** Wraps the runner of one shard. */
  wrap(run: QueryRunner, postgres: Postgres): QueryRunner {
    const deferred: (() => void)[] = []
    return (query, context = {}) => {
      const examined = postgres.isInTransaction ? this.#select(run, query, context) : undefined
      const result = examined === undefined ? run(query, context) : this.#run(examined, deferred)
      if (!postgres.isInTransaction) for (const probe of deferred.splice(0)) probe()
      return result
    }
  }

  /** Examines a statement on a real server. Only writes are found there, because a probe would lock rows. */
  watch(query: Query): (error?: unknown) => void {
    return (error) => {
      if (error === undefined && hasTag(query.text, 'enter-bucket'))
        this.#options.onBucketUsed(Number(query.params?.[0]))
      const sender = findSender(query)
      const written = toForeignWrite(error)
      if (sender !== undefined && written !== undefined) this.#report(sender, written)
    }
  }

  #select(
    run: QueryRunner,
    query: Examined['query'],
    context: Examined['context'],
  ): Examined | undefined {
    const sender = findSender(query)
    if (sender === undefined || this.#completed.has(sender)) return undefined
    const { takesSnapshot, usesSessionLock, writes, callsFunction } = classifyStatement(query.text)
    if (!takesSnapshot || usesSessionLock) return undefined
    // In a failed transaction, this throws the same error as the statement would.
    const [row = {}] = run({ text: SETTINGS_SQL, params: [] }).rows
    const { bucket, role, tenant, path, is_read_only: isReadOnly } = row
    // Scatter-gather queries may read every bucket, and schedules cannot use sharded tables at all.
    if (Number(bucket) < 0) return undefined
    const { tables } = this.#options
    return {
      sender,
      query,
      context,
      mayWrite: isReadOnly !== true && (writes || callsFunction),
      scope: { run, tables, bucket: Number(bucket), role: String(role) },
      readOnlySettings: isReadOnly === true ? [tenant, path, role] : undefined,
    }
  }

  #run(examined: Examined, deferred: (() => void)[]): QueryResult {
    const { scope, sender, query, context, readOnlySettings } = examined
    const candidates = findTablesWithForeignRows(scope)
    const isProbed = candidates.length > 0 && this.#isDue(sender)
    const isImmediate = isProbed && readOnlySettings === undefined
    const read = isImmediate ? findReadTables(scope, examined, candidates) : []
    if (isProbed && !isImmediate) deferred.push(() => this.#probeLater(examined, candidates))
    let written: Access | undefined
    try {
      const result = scope.run(query, context)
      this.#completed.add(sender)
      this.#options.onBucketUsed(scope.bucket)
      return result
    } catch (error) {
      written = toForeignWrite(error)
      throw error
    } finally {
      // A statement can also fail because of a foreign row, as on a unique index.
      this.#report(sender, written ?? toRead(scope, read))
    }
  }

  #probeLater(examined: Examined, candidates: readonly BucketTable[]): void {
    const { scope, sender, readOnlySettings } = examined
    scope.run({ text: 'begin', params: undefined })
    try {
      scope.run({ text: RESTORE_SETTINGS_SQL, params: readOnlySettings })
      this.#report(sender, toRead(scope, findReadTables(scope, examined, candidates)))
    } finally {
      scope.run({ text: 'rollback', params: undefined })
    }
  }

  #isDue({ context, text }: Sender): boolean {
    const key = `${context?.operation} ${text}`
    const count = this.#counts.get(key) ?? 0
    this.#counts.set(key, count + 1)
    return count < PROBES_FULL || count % PROBE_INTERVAL === 0
  }

  #report(sender: Sender, { verb, bucket, tables }: Access): void {
    if (tables.length === 0) return
    const operation = sender.context?.operation ?? this.#options.service
    const names = tables.join(' and ')
    const statement = sender.text.replaceAll(/\s+/g, ' ').trim().slice(0, STATEMENT_CHARS_MAX)
    const line = findSenderLine(sender)
    const suffix = line === undefined ? '' : ` (${line})`
    this.#options.report(
      operation,
      `it ${verb} rows of ${names} outside its bucket ${bucket}: ${statement}${suffix}`,
    )
  }
}

function toRead({ bucket }: ProbeScope, tables: readonly BucketTable[]): Access {
  return { verb: 'read', bucket, tables: tables.map(({ name }) => name.replaceAll('"', '')) }
}

/** Describes the write that the row fence has rejected, if that is the error. */
function toForeignWrite(error: unknown): Access | undefined {
  const { code, table, detail } = Object(error)
  if (code !== FOREIGN_ROW_SQLSTATE) return undefined
  return { verb: 'wrote', bucket: Number(detail), tables: [String(table)] }
}
