/**
 * A `Database` whose every statement runs in a transaction that a function provides.
 */
import type { Statement } from './connection.ts'
import type { Database, StatementOptions } from './database.ts'
import type { Rows } from '../model/executor.ts'

const TIMEOUT_MS_DEFAULT = 5_000

/** The view does not own `base`, so closing it does nothing. */
export class DatabaseView implements Database {
  readonly '~schema' = 'hf'
  readonly exclusive: boolean
  readonly isServer: boolean
  readonly transaction: Database['transaction']
  readonly #findBase: () => Database

  /** `findBase` is called on each use, because a bucket can move while the view exists. */
  constructor(findBase: () => Database, transaction: Database['transaction']) {
    this.#findBase = findBase
    this.exclusive = this.base.exclusive
    this.isServer = this.base.isServer === true
    this.transaction = transaction
  }

  get base(): Database {
    return this.#findBase()
  }

  get share(): Database['share'] {
    return this.base.share
  }

  async query<Row>(
    text: string,
    params: readonly unknown[] = [],
    options?: StatementOptions,
  ): Promise<Rows<Row>> {
    const [rows] = await this.queryAll([{ text, params }], options)
    // The caller wrote the statement and specifies its row type.
    return rows as Rows<Row>
  }

  async queryAll(
    statements: readonly Statement[],
    { timeoutMs = TIMEOUT_MS_DEFAULT }: StatementOptions = {},
  ): Promise<readonly Rows<unknown>[]> {
    const readOnly = !statements.some(({ text }) => isWrite(text))
    return this.transaction({ timeoutMs, readOnly }, (tx) => tx.queryAll(statements))
  }

  async close(): Promise<void> {}
}

/**
 * Matches Holdfast's own statements that write, lock a row or call one of its functions. Handlers
 * always run in a transaction, whose access mode is declared.
 */
const WRITES = /\b(?:insert\s+into|update|delete\s+from|for\s+(?:key\s+)?share)\b|\bhf\.\w+\(/i

/** Returns true if one of Holdfast's own statements needs a read-write transaction. */
export function isWrite(text: string): boolean {
  return WRITES.test(text)
}
