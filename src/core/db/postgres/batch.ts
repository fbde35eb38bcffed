/**
 * Sends statements as one buffer with one Sync message, so that the server also responds with one
 * write. After an error, the server skips the statements that follow.
 *
 * It is a `Submittable` of `pg`, like pg-cursor (ADR 0083).
 *
 * Source: PostgreSQL 18, section 54.2.4 (pipelining).
 */
import { convertTemporal } from '../temporal-parameters.ts'
import pg, { type Connection, type FieldDef, type Submittable } from 'pg'
import { afterIo } from '../../base/world/node.ts'
import type { Rows } from '../../model/executor.ts'
import { messages, type WireValue } from './messages.ts'
import type { Command, ServerStatement } from './session.ts'

type Parser = (text: string) => unknown

/** One execution of a statement. */
export interface Execution {
  readonly command: Command
  readonly values: WireValue[]
  readonly statement: ServerStatement
  readonly types: { getTypeParser(oid: number): Parser }
}

// The declarations of `pg` omit this export.
const { prepareValue } = Reflect.get(pg, 'utils') as { prepareValue: (value: unknown) => WireValue }

/** Converts parameters as `pg` does. @throws if one cannot be converted, such as a circular object */
export function toWireValues(params: readonly unknown[]): WireValue[] {
  return params.map((param) => prepareValue(convertTemporal(param)))
}

/** The statements of one round trip. `pg` calls its methods for the messages of the response. */
export class Batch implements Submittable {
  /** The executions that parse their statement. */
  readonly parsed: Execution[] = []
  /** The number of rows inserted, updated or deleted. */
  rowsWritten = 0
  /** Called once. `pg` wraps it if the URL sets `query_timeout`. */
  callback: (error?: unknown) => void
  readonly #executions: readonly Execution[]
  readonly #results: Rows<unknown>[]
  readonly #bytes: string
  #completed = 0
  #rows: unknown[] = []
  #parsers: readonly Parser[] | undefined
  /** A type parser has thrown, or COMMIT has rolled back. The server reports neither, and continues. */
  #error: unknown
  #hasPassedGuard = false

  /**
   * `closed` names prepared statements that are no longer needed. The rows of each command before the
   * first error are added to `results`.
   */
  constructor(
    executions: readonly Execution[],
    closed: readonly string[],
    results: Rows<unknown>[],
    callback: (error?: unknown) => void,
  ) {
    this.#executions = executions
    this.#results = results
    this.#bytes = this.#encode(closed)
    this.callback = callback
  }

  /** Tools that instrument `pg` read this from every query. */
  get text(): string {
    return this.#executions.map(({ command }) => command.text).join('; ')
  }

  /** The execution that is running or has failed. */
  get current(): Execution | undefined {
    return this.#executions[this.#completed]
  }

  /** True until the guard of the current statement has been described. */
  get isAtGuard(): boolean {
    return this.current?.statement.guard !== undefined && !this.#hasPassedGuard
  }

  /**
   * A write wakes a server process, which may take this core while Node still has work. So all
   * connections write at the end of the event loop's iteration. `pg` reports a stream that has closed.
   */
  submit({ stream }: Connection): void {
    afterIo(() => stream.writable && stream.write(this.#bytes, 'latin1'))
  }

  handleRowDescription({ fields }: { readonly fields: readonly FieldDef[] }): void {
    const statement = this.current?.statement
    if (statement === undefined || this.#error !== undefined) return
    if (this.isAtGuard) return void (this.#hasPassedGuard = true)
    statement.fields = fields
    statement.emptyRow = Object.fromEntries(fields.map(({ name }) => [name, null]))
  }

  handleDataRow({ fields: texts }: { readonly fields: readonly (string | null)[] }): void {
    if (this.current === undefined || this.#error !== undefined) return
    const { command, statement, types } = this.current
    const { fields, emptyRow } = statement
    try {
      const parsers = (this.#parsers ??= fields.map((each) => types.getTypeParser(each.dataTypeID)))
      const values = texts.map((text, index) => (text === null ? null : parsers[index]?.(text)))
      if (command.rowMode === 'array') return void this.#rows.push(values)
      const row = { ...emptyRow }
      fields.forEach(({ name }, index) => void (row[name] = values[index]))
      this.#rows.push(row)
    } catch (error) {
      this.#error = error ?? new Error('a type parser threw')
    }
  }

  /** `text` is a command tag, such as `INSERT 0 1` or `COMMIT`. */
  handleCommandComplete({ text: tag }: { readonly text: string }): void {
    const command = this.current?.command
    if (command?.text === 'commit' && tag !== 'COMMIT')
      this.#error ??= new Error(`the server responded to COMMIT with ${tag}`)
    if (this.#error !== undefined) return
    if (command?.isHidden !== true) {
      const rowCount = Number(tag.slice(tag.lastIndexOf(' ') + 1)) || 0
      if (!tag.startsWith('SELECT')) this.rowsWritten += rowCount
      this.#results.push({ rows: this.#rows, rowCount })
    } else command.onRows?.(this.#rows)
    this.#completed += 1
    this.#rows = []
    this.#parsers = undefined
    this.#hasPassedGuard = false
  }

  handleEmptyQuery(): void {
    this.handleCommandComplete({ text: '' })
  }

  /** The server has ignored the Sync message while it waited for data, so it needs another one. */
  handleCopyInResponse({ stream }: Connection): void {
    stream.write(messages.copyFail('COPY FROM STDIN is not supported') + messages.sync, 'latin1')
  }

  handleCopyData(): void {}

  handleError(error: unknown): void {
    this.callback(this.#error ?? error)
  }

  handleReadyForQuery(): void {
    this.callback(this.#error)
  }

  #encode(closed: readonly string[]): string {
    let bytes = ''
    for (const name of closed) bytes += messages.close(name)
    for (const execution of this.#executions) {
      const { command, values, statement } = execution
      const { name, isParsed, guard, isPooled = false, isSingleUse = false } = statement
      statement.isParsed = true
      if (!isParsed) this.parsed.push(execution)
      if (guard !== undefined) {
        if (!isParsed) bytes += messages.parse(guard.name, guard.text)
        bytes += messages.describeStatement(guard.name)
      }
      if (!isParsed) bytes += messages.parse(name, command.text)
      bytes += messages.bind(name, values)
      if (!isParsed || isPooled) bytes += messages.describePortal
      bytes += messages.execute
      if (isSingleUse) bytes += messages.close(name)
    }
    return bytes + messages.sync
  }
}
