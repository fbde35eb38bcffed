/**
 * One client of `pg`, and whether it still lives.
 *
 * Both engines are spoken to through `pg`: PostgreSQL over a socket, PGlite over a stream of the same
 * bytes. So their values, their errors and their row counts are equal because there is only one driver.
 *
 * Invariants:
 *   C1. A client always has an error listener: a connection that dies while idle kills nobody.
 *   C2. Whatever a dead client rejects with carries a code of class 08, or the server's own.
 *   C3. A name under which a statement is prepared means that statement in every session of every process: a
 *       pooler may hand the connection of one to another.
 *   C4. A commit whose wait for a synchronous standby was canceled does not count as a success.
 */
import { createHash } from 'node:crypto'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { Client, type ClientConfig } from 'pg'
import type { Rows, RowShape } from '../../model/index.ts'
import type { Connection, Statement } from '../../db/index.ts'
import { Flight, type Passenger } from './pipeline.ts'

/** What a session rejects with when its connection is gone and nobody said why. */
export class ConnectionLost extends Error {
  override readonly name: string = 'ConnectionLost'
  /** SQLSTATE connection_failure. */
  readonly code = '08006'
}

/** Statements that one session keeps prepared. */
const PREPARED_MAX = 50

/**
 * An insert that reads no table. It has one plan for ever, so it need not be planned each time; one that
 * reads could be caught in the plan of a table that was small once.
 */
const PLAIN_INSERT = /^\s*insert\s(?!.*\b(?:from|join|using)\s+(?!unnest\b|\())/is

/** What gives no rows, of all that is prepared. */
const MUTE = /^\s*(?:commit|insert\s(?!.*\breturning\b))/is

type Prepared = Pick<Passenger, 'name' | 'isMute'>

/** What has no plan at all, and ends every transaction. */
const COMMIT = 'commit'

/** An open session. */
export class PgSession {
  /** Called for each NOTIFY on a channel that the session listens on. */
  onNotice = (): void => {}
  readonly #client: Client
  readonly #stream: Duplex
  #death: Error | undefined
  #unreplicated: Error | undefined
  readonly #names = new Map<string, Prepared>()
  readonly #prepared = new Set<string>()
  readonly #canPipeline: boolean
  #rowsWritten = 0
  #running = 0

  private constructor(client: Client, stream: Duplex, canPipeline: boolean) {
    this.#client = client
    this.#stream = stream
    this.#canPipeline = canPipeline
    client.on('error', (error) => this.#die(error))
    client.on('end', () => this.#die(undefined))
    client.on('notice', ({ routine }) => {
      // After `pg_cancel_backend`, PostgreSQL only warns and then reports COMMIT. The warning's text is
      // translated, but the name of the routine that raised it is not.
      if (routine !== 'SyncRepWaitForLSN') return
      this.#unreplicated = new ConnectionLost('the wait for synchronous replication was canceled')
      this.#die(this.#unreplicated)
    })
    client.on('notification', () => this.onNotice())
  }

  /** Connects. `makeStream` is called once; the session owns what it makes. */
  static async open(config: ClientConfig, makeStream: () => Socket | Duplex): Promise<PgSession> {
    const stream = makeStream()
    const client = new Client({ ...config, stream: () => stream })
    const session = new PgSession(client, stream, config.pipeline === true)
    try {
      await session.#client.connect()
      return session
    } catch (error) {
      session.destroy()
      throw error
    }
  }

  /** True while statements can be sent. */
  get isAlive(): boolean {
    return this.#death === undefined
  }

  /** True if nothing runs and no transaction is open. */
  get isClean(): boolean {
    return this.isAlive && this.#running === 0 && this.#client.getTransactionStatus() === 'I'
  }

  /** True while a statement has not been answered. */
  get isRunning(): boolean {
    return this.#running > 0
  }

  /** Rows inserted, updated or deleted since the last call. */
  takeRowsWritten(): number {
    const rows = this.#rowsWritten
    this.#rowsWritten = 0
    return rows
  }

  async query<Row>(
    text: string,
    params: readonly unknown[] = [],
    shape?: RowShape,
  ): Promise<Rows<Row>> {
    const [rows = NO_ROWS] = await this.#fly<Row>([{ text, params, shape }])
    return rows
  }

  async script(text: string): Promise<void> {
    await this.#answer(this.#client.query(text))
  }

  /** Sends several statements with one write, if it can; gives the rows of each, and none of a script. */
  async together<Row>(statements: readonly Statement[]): Promise<readonly Rows<Row>[]> {
    this.#stream.cork()
    const answers = runsOf(statements).map(async (run) => {
      if (Array.isArray(run)) return this.#fly<Row>(run)
      await this.script(run.text)
      return [NO_ROWS]
    })
    this.#stream.uncork()
    const settled = await Promise.allSettled(answers)
    return settled.flatMap((each) => {
      if (each.status === 'rejected') throw each.reason
      return each.value
    })
  }

  /** True if several statements can be under way. */
  get canPipeline(): boolean {
    return this.#canPipeline
  }

  /** How a statement is prepared; `undefined` for what is better planned each time. */
  #preparedAs({ text, isPlannedOnce = false }: Passenger): Prepared | undefined {
    const known = this.#names.get(text)
    if (known !== undefined || !this.#canPipeline || this.#names.size >= PREPARED_MAX) return known
    if (!isPlannedOnce && text !== COMMIT && !PLAIN_INSERT.test(text)) return undefined
    const digest = createHash('sha256').update(text).digest('base64url')
    const prepared = { name: `hf_${digest}`, isMute: MUTE.test(text) }
    this.#names.set(text, prepared)
    return prepared
  }

  /** Says goodbye and closes. */
  async end(): Promise<void> {
    await this.#client.end()
  }

  /** Closes without a word: the server undoes what is open once it notices. */
  destroy(): void {
    this.#die(undefined)
    this.#stream.destroy()
  }

  async #fly<Row>(statements: readonly Passenger[]): Promise<readonly Rows<Row>[]> {
    const named = statements.map((each) => ({ ...each, ...this.#preparedAs(each) }))
    const flight = this.#client.query(new Flight(named, this.#prepared))
    const landed = await this.#answer(flight.landing)
    for (const { isRead, rowCount } of landed) if (!isRead) this.#rowsWritten += rowCount
    // The statement decides what its rows are; `Row` is what its author says they are.
    return landed as readonly Rows<Row>[]
  }

  async #answer<T>(sent: Promise<T>): Promise<T> {
    this.#running += 1
    try {
      const result = await sent
      if (this.#unreplicated !== undefined) throw this.#unreplicated
      return result
    } catch (error) {
      if (this.isAlive || hasCode(error)) throw error
      throw new ConnectionLost('the connection is gone', { cause: this.#death ?? error })
    } finally {
      this.#running -= 1
    }
  }

  #die(error: Error | undefined): void {
    this.#death ??= error ?? new ConnectionLost('the connection ended')
  }
}

/** One loan of a session: releases once, and is useless afterwards. */
export function loan(
  session: PgSession,
  giveBack: (fate: { readonly broken: boolean }) => void,
): Connection {
  let isLent = true
  return {
    query: (text, params, shape) => session.query(text, params, shape),
    script: (text) => session.script(text),
    ...(session.canPipeline ? { together: (all) => session.together(all) } : {}),
    release: (fate) => {
      if (!isLent) return
      isLent = false
      giveBack(fate)
    },
  }
}

const NO_ROWS = { rows: [], rowCount: 0 }

/** Each script by itself, and what stands between two of them together. */
function runsOf(statements: readonly Statement[]): (Passenger[] | Statement)[] {
  const runs: (Passenger[] | Statement)[] = []
  for (const { params, ...statement } of statements) {
    const last = runs.at(-1)
    if (params === undefined) runs.push(statement)
    else if (Array.isArray(last)) last.push({ ...statement, params })
    else runs.push([{ ...statement, params }])
  }
  return runs
}

function hasCode(error: unknown): boolean {
  return error instanceof Error && typeof Reflect.get(error, 'code') === 'string'
}
