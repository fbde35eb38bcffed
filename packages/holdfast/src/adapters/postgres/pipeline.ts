/**
 * Statements that fly together: one write, one Sync, and one answer of the server for all of them.
 *
 * Intuition: what a statement costs is mostly its trip. `pg` sends each with a Sync of its own, for which
 * the server interrupts its work and sends an answer; and it copies the descriptors of each query's options.
 * Here a flight of statements is one query to `pg`, which hands over the messages of the server until
 * the server is ready again.
 *
 * Invariants:
 *   F1. The statements are executed in their order. What stands behind the first failure is not.
 *   F2. A flight lands once: with what came of each statement, or with the first failure.
 *   F3. Parameters and cells are those of `pg` (`prepareValue`, its parsers; `array-row-parsers.ts`).
 *   F4. A statement counts as prepared once the server executed it under its name, and until the server says
 *       that one is outdated. Otherwise it is closed before it is parsed, which the server allows for names
 *       that it does not know, too.
 *   F5. COMMIT has landed only if the server says COMMIT.
 *
 * Its methods are called by `pg`, hence their names.
 */
import { type Connection, Query, types } from 'pg'
// @ts-expect-error -- `pg` exports this module, but not its types.
import utils from 'pg/lib/utils.js'
import type { RowShape } from '../../model/index.ts'
import { isOutdated } from '../../db/index.ts'
import { cellParser } from '../sql-clients/array-row-parsers.ts'

/** A parameter as `pg` writes it down. */
const parameterOf: (value: unknown) => Buffer | string | null = utils.prepareValue

/** One statement on board. */
export interface Passenger {
  readonly text: string
  readonly params: readonly unknown[]
  readonly shape?: RowShape | undefined
  /** As in `Statement`. */
  readonly isPlannedOnce?: boolean
  /** Under which it is kept prepared. */
  readonly name?: string
  /** True if it gives no rows that would have to be described. */
  readonly isMute?: boolean
}

/** What came of one statement. */
export interface Landed {
  readonly rows: unknown[]
  readonly rowCount: number
  readonly isRead: boolean
}

type Cells = readonly (string | null)[]

/** What `pg` hands over of a column. */
interface Column {
  readonly name: string
  readonly dataTypeID: number
}

/** A query to `pg` that is several. */
export class Flight extends Query {
  readonly #passengers: readonly Passenger[]
  readonly #params: readonly (readonly (Buffer | string | null)[])[]
  readonly #prepared: Set<string>
  readonly #landed: Landed[] = []
  readonly #end = Promise.withResolvers<readonly Landed[]>()
  #rows: unknown[] = []
  #rowOf: (cells: Cells) => unknown = () => undefined
  #failure: Error | undefined

  /** `prepared`: the names that the server knows; added to. @throws for what is no parameter */
  constructor(passengers: readonly Passenger[], prepared: Set<string>) {
    super('')
    this.#passengers = passengers
    this.#params = passengers.map(({ params }) => params.map(parameterOf))
    this.#prepared = prepared
  }

  /** What came of each statement, in their order. */
  get landing(): Promise<readonly Landed[]> {
    return this.#end.promise
  }

  override readonly submit = (connection: Connection): void => {
    const parsed = new Set<string>()
    connection.stream.cork()
    for (const [index, { text, name = '', isMute = false }] of this.#passengers.entries()) {
      const isKnown = this.#prepared.has(name) || parsed.has(name)
      if (!isKnown && name !== '') parsed.add(name)
      if (!isKnown && name !== '') connection.close({ type: 'S', name }, true)
      if (!isKnown) connection.parse({ name, text, types: [] }, true)
      connection.bind({ statement: name, values: [...(this.#params[index] ?? [])] }, true)
      if (!isMute) connection.describe({ type: 'P' }, true)
      connection.execute(null, true)
    }
    connection.sync()
    connection.stream.uncork()
  }

  handleRowDescription({ fields }: { readonly fields: readonly Column[] }): void {
    const isCells = this.#passengers[this.#landed.length]?.shape === 'cells'
    this.#rowOf = isCells ? cellsOf(fields) : namedOf(fields)
  }

  handleDataRow({ fields }: { readonly fields: Cells }): void {
    try {
      this.#rows.push(this.#rowOf(fields))
    } catch (error) {
      this.#failure ??= error instanceof Error ? error : new Error(String(error))
    }
  }

  /** `text` is the command with its counts: `INSERT 0 1`. */
  handleCommandComplete({ text }: { readonly text: string }): void {
    const { name, text: sent = '' } = this.#passengers[this.#landed.length] ?? {}
    if (name !== undefined) this.#prepared.add(name)
    if (text !== 'COMMIT' && sent === 'commit') this.#notCommitted(text)
    const count = Number(text.slice(text.lastIndexOf(' ') + 1))
    const rowCount = Number.isNaN(count) ? 0 : count
    this.#landed.push({ rows: this.#rows, rowCount, isRead: text.startsWith('SELECT') })
    this.#rows = []
  }

  /** The server took COMMIT for something else, or undid what it should have committed. */
  #notCommitted(text: string): void {
    this.#prepared.clear()
    this.#failure ??= new Error(`COMMIT was answered with ${text}`)
  }

  /** An empty statement completes no command. */
  handleEmptyQuery(): void {
    this.handleCommandComplete({ text: '' })
  }

  handleError(error: Error): void {
    // All of them: what changed one table has often changed others, and each would fail once.
    if (isOutdated(error)) this.#prepared.clear()
    this.#end.reject(error)
  }

  handleReadyForQuery(): void {
    if (this.#failure === undefined) this.#end.resolve(this.#landed)
    else this.#end.reject(this.#failure)
  }
}

function namedOf(columns: readonly Column[]): (cells: Cells) => unknown {
  const parsers = columns.map(({ dataTypeID }) => types.getTypeParser(dataTypeID))
  return (cells) => {
    const row: Record<string, unknown> = {}
    for (const [index, { name }] of columns.entries()) {
      const cell = cells[index] ?? null
      row[name] = cell === null ? null : parsers[index]?.(cell)
    }
    return row
  }
}

function cellsOf(columns: readonly Column[]): (cells: Cells) => unknown {
  const parsers = columns.map(({ dataTypeID }) => cellParser(dataTypeID))
  return (cells) => cells.map((cell, index) => (cell === null ? null : parsers[index]?.(cell)))
}
