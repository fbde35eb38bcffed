/**
 * Protects statements that read a projection's table without `projections.version`, which some
 * contexts do not have and any handler can forget.
 *
 * The text of a statement only selects the versions to check, so a statement that mentions none costs
 * no round trip. The text can be misleading, because a column can have the name of a table. A version
 * that is not live therefore fails a statement only if the transaction has locked one of its tables.
 *
 * Invariant:
 *   only-live-versions-return-rows: A statement that reads a version which is not live returns no rows, if it names one
 *     of its tables, or a view, function or table with a policy that leads to one.
 */
import { type HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import type { Database, Transaction } from '../../../core/db/database.ts'
import type { Access } from '../../../core/runtime/handler-hooks.ts'
import type { Projection } from '../declarations/projection.ts'
import type { HandlerExecutor, RowMode } from '../../../core/model/executor.ts'
import type { Service } from '../../../services/model/service.ts'
import { holdLiveVersion, isHeld } from './reader.ts'
import { quoteTable } from './registration.ts'

/** Checks the statements of one service. */
export class ProjectionGuard {
  /** For each declared version, matches the statements that may read it. */
  readonly #patterns: Map<Projection, RegExp>
  readonly #service: Service

  constructor(service: Service) {
    const { projections } = (this.#service = service)
    this.#patterns = new Map(projections.map((each) => [each, matchAnyWord(tableNamesOf(each))]))
  }

  /** Call it after the migrations, which can create views, functions and policies. */
  async findIndirectReaders(database: Database): Promise<void> {
    for (const projection of this.#patterns.keys()) {
      const params = [tableNamesOf(projection)]
      const { rows } = await database.query<{ name: string }>(SELECT_READERS, params, TIMEOUT)
      this.#patterns.set(projection, matchAnyWord(rows.map(({ name }) => name)))
    }
  }

  /** Returns an executor whose statements can fail with HF_PROJECTION_NOT_READY (only-live-versions-return-rows). */
  wrap(executor: HandlerExecutor, tx: Transaction, access: Access): HandlerExecutor {
    // The checks are queued first and not awaited, so that the handler's statements keep their order.
    const startChecks = (text: string): (() => Promise<void>) | undefined => {
      const suspects = [...this.#patterns].flatMap(([each, pattern]) =>
        !isHeld(tx, each) && pattern.test(text) ? [each] : [],
      )
      if (suspects.length === 0) return undefined
      const checks = Promise.all(
        suspects.map((each) => findUnready(this.#service, tx, each, access)),
      )
      checks.catch(() => undefined)
      return async () => {
        for (const unready of (await checks).flat()) await assertNotRead(tx, unready)
      }
    }
    const query = <Row>(text: string, params?: readonly unknown[], rowMode?: RowMode) => {
      const finishChecks = startChecks(text)
      const sent = executor.query<Row>(text, params, rowMode)
      if (finishChecks === undefined) return sent
      const result = sent.then(async (rows) => finishChecks().then(() => rows))
      // A handler that does not await the result must not crash the process.
      result.catch(() => undefined)
      return result
    }
    const defer = (text: string, params?: readonly unknown[]): void => {
      const finishChecks = startChecks(text)
      executor.defer(text, params)
      if (finishChecks !== undefined) tx.addCheck(finishChecks())
    }
    return { '~schema': executor['~schema'], query, defer }
  }
}

interface Unready {
  readonly projection: Projection
  readonly error: HoldfastError
}

async function findUnready(
  service: Service,
  tx: Transaction,
  projection: Projection,
  access: Access,
): Promise<readonly Unready[]> {
  const { name, version } = projection
  try {
    // A live version that lags is not half-built, and the statement has no other one to read.
    await holdLiveVersion(
      service,
      tx,
      { name, versions: [version], choose: ([live]) => live },
      access,
    )
    return []
  } catch (error) {
    if (!isHoldfastError(error, 'HF_PROJECTION_NOT_READY')) throw error
    return [{ projection, error }]
  }
}

async function assertNotRead(tx: Transaction, { projection, error }: Unready): Promise<void> {
  const { rowCount } = await tx.frameworkQuery(SELECT_LOCKS, [projection.tables.map(quoteTable)])
  if (rowCount > 0) throw error
}

function tableNamesOf({ tables }: Projection): string[] {
  return tables.map((table) => table.replace(/^.*\./, ''))
}

/** `words` contain only letters, digits and underscores. */
function matchAnyWord(words: readonly string[]): RegExp {
  return new RegExp(String.raw`\b(?:${words.join('|')})\b`, 'i')
}

const TIMEOUT = { timeoutMs: 60_000 }

// A transaction keeps its lock on every table that it has read, also through a view or a function.
const SELECT_LOCKS = `
  select from pg_locks where pid = pg_backend_pid()
    and relation in (select to_regclass(name) from unnest($1::text[]) as name)`

const SELECT_READERS = String.raw`
  with recursive definition (name, body) as materialized (
    select viewname::text, definition from pg_views where schemaname !~ '^(pg_|information_schema$)'
    union all select tablename::text, qual from pg_policies
    union all select proname::text, coalesce(pg_get_function_sqlbody(oid), prosrc) from pg_proc
      where pronamespace::regnamespace::text !~ '^(pg_|information_schema$|hf$|hf_)'),
  reader (name) as (
    select unnest($1::text[]) collate "C"
    union select definition.name from reader join definition on body ~* ('\m' || reader.name || '\M')
      where definition.name ~ '^\w+$')
  select name from reader`
