/**
 * Statement pipelining: sends several statements in one write with a single Sync message.
 *
 * Most of the cost of a simple statement is its round trip. `pg` follows each statement with its
 * own Sync, which makes the server flush a response, and it copies the property descriptors of each
 * query's options. A pipeline looks like one query to `pg`, which forwards the server's messages to
 * it until ReadyForQuery.
 *
 * Invariants:
 *   F1. Statements are executed in order. Statements after the first failure are not executed.
 *   F2. A pipeline settles once, either with the result of every statement or with the first
 *       failure.
 *   F3. Parameters and values are converted as in `pg` (`prepareValue`, its type parsers and
 *       `array-row-parsers.ts`).
 *   F4. A statement counts as prepared from the time the server executes it under its name until
 *       the server reports an outdated statement. Any other name is closed before it is parsed,
 *       which the server also allows for unknown names.
 *   F5. A COMMIT succeeds only if the server's command tag is COMMIT.
 *
 * `pg` calls `submit` and the `handle...` methods, so it dictates their names.
 */
import { type Connection, Query, types } from 'pg'
// @ts-expect-error -- `pg` exports this module, but not its types.
import utils from 'pg/lib/utils.js'
import type { RowMode } from '../../model/index.ts'
import { isStalePreparedStatement } from '../../db/index.ts'
import { getArrayRowParser } from '../sql-clients/array-row-parsers.ts'

/** Converts a parameter in the same way as `pg`. */
const prepareValue: (value: unknown) => Buffer | string | null = utils.prepareValue

/** One statement in a pipeline. */
export interface PipelinedStatement {
  readonly text: string
  readonly params: readonly unknown[]
  readonly shape?: RowMode | undefined
  /** See `Statement.isPlannedOnce`. */
  readonly isPlannedOnce?: boolean
  /** The name under which the statement is prepared. */
  readonly name?: string
  /** True if the statement returns no rows, so that it needs no Describe message. */
  readonly returnsNoRows?: boolean
}

/** The result of one statement. */
export interface StatementResult {
  readonly rows: unknown[]
  readonly rowCount: number
  readonly isRead: boolean
}

type RawValues = readonly (string | null)[]

/** A column description from `pg`. */
interface Column {
  readonly name: string
  readonly dataTypeID: number
}

/** Several statements that `pg` submits as one query. */
export class Pipeline extends Query {
  readonly #statements: readonly PipelinedStatement[]
  readonly #params: readonly (readonly (Buffer | string | null)[])[]
  readonly #prepared: Set<string>
  readonly #results: StatementResult[] = []
  readonly #completion = Promise.withResolvers<readonly StatementResult[]>()
  #rows: unknown[] = []
  #parseRow: (values: RawValues) => unknown = () => undefined
  #failure: Error | undefined

  /**
   * `prepared` holds the statement names that the server knows, and the pipeline updates it.
   *
   * @throws if a parameter cannot be converted.
   */
  constructor(statements: readonly PipelinedStatement[], prepared: Set<string>) {
    super('')
    this.#statements = statements
    this.#params = statements.map(({ params }) => params.map(prepareValue))
    this.#prepared = prepared
  }

  /** Resolves to the result of each statement, in order. */
  get results(): Promise<readonly StatementResult[]> {
    return this.#completion.promise
  }

  override readonly submit = (connection: Connection): void => {
    const parsed = new Set<string>()
    connection.stream.cork()
    for (const [index, { text, name = '', returnsNoRows = false }] of this.#statements.entries()) {
      const isKnown = this.#prepared.has(name) || parsed.has(name)
      if (!isKnown && name !== '') parsed.add(name)
      if (!isKnown && name !== '') connection.close({ type: 'S', name }, true)
      if (!isKnown) connection.parse({ name, text, types: [] }, true)
      connection.bind({ statement: name, values: [...(this.#params[index] ?? [])] }, true)
      if (!returnsNoRows) connection.describe({ type: 'P' }, true)
      connection.execute(null, true)
    }
    connection.sync()
    connection.stream.uncork()
  }

  handleRowDescription({ fields }: { readonly fields: readonly Column[] }): void {
    const isArrayMode = this.#statements[this.#results.length]?.shape === 'array'
    this.#parseRow = isArrayMode ? createArrayRowParser(fields) : createObjectRowParser(fields)
  }

  handleDataRow({ fields }: { readonly fields: RawValues }): void {
    try {
      this.#rows.push(this.#parseRow(fields))
    } catch (error) {
      this.#failure ??= error instanceof Error ? error : new Error(String(error))
    }
  }

  /** `text` is the command tag, such as `INSERT 0 1`. */
  handleCommandComplete({ text }: { readonly text: string }): void {
    const { name, text: statementText = '' } = this.#statements[this.#results.length] ?? {}
    if (name !== undefined) this.#prepared.add(name)
    if (text !== 'COMMIT' && statementText === 'commit') this.#failCommit(text)
    const count = Number(text.slice(text.lastIndexOf(' ') + 1))
    const rowCount = Number.isNaN(count) ? 0 : count
    this.#results.push({ rows: this.#rows, rowCount, isRead: text.startsWith('SELECT') })
    this.#rows = []
  }

  /** The server ran a different statement under COMMIT's name, or rolled the transaction back. */
  #failCommit(text: string): void {
    this.#prepared.clear()
    this.#failure ??= new Error(`the server responded to COMMIT with ${text}`)
  }

  /** The server sends no CommandComplete for an empty statement. */
  handleEmptyQuery(): void {
    this.handleCommandComplete({ text: '' })
  }

  handleError(error: Error): void {
    // Clear all names: a migration often changes several tables, and each statement would otherwise
    // fail once.
    if (isStalePreparedStatement(error)) this.#prepared.clear()
    this.#completion.reject(error)
  }

  handleReadyForQuery(): void {
    if (this.#failure === undefined) this.#completion.resolve(this.#results)
    else this.#completion.reject(this.#failure)
  }
}

function createObjectRowParser(columns: readonly Column[]): (values: RawValues) => unknown {
  const parsers = columns.map(({ dataTypeID }) => types.getTypeParser(dataTypeID))
  return (values) => {
    const row: Record<string, unknown> = {}
    for (const [index, { name }] of columns.entries()) {
      const value = values[index] ?? null
      row[name] = value === null ? null : parsers[index]?.(value)
    }
    return row
  }
}

function createArrayRowParser(columns: readonly Column[]): (values: RawValues) => unknown {
  const parsers = columns.map(({ dataTypeID }) => getArrayRowParser(dataTypeID))
  return (values) => values.map((value, index) => (value === null ? null : parsers[index]?.(value)))
}
