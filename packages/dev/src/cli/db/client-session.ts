/**
 * Gives a client the appearance of its own session in an embedded database, which has only one. The
 * client borrows that session from the service's pool for each transaction.
 *
 * Invariants:
 *   client-transactions-never-interleave: A client's message never runs inside another's transaction.
 *   service-session-is-restored: The service gets the session back with its own settings and role, and with nothing of
 *     the client's. If that fails, the database is reopened.
 *   client-keeps-its-session: A client keeps its settings, its role and its driver's prepared statements between
 *     transactions. It gets a warning when it loses temporary tables, locks, cursors or channels. Neither covers what a
 *     stored function does in an ordinary statement. Without a service, it keeps a channel whose LISTEN is a query of
 *     its own outside a transaction (`subscriptions.ts`).
 */
import type { BorrowedSession } from 'holdfast/internal'
import pg from 'pg'
import * as backend from '../../wire/index.ts'
import { type FrontendMessage, parseResponse, Writer } from '../../wire/index.ts'
import {
  type ChannelChange,
  type Deliver,
  type Subscriptions,
  toChannelChange,
} from './subscriptions.ts'

/** Waits for the session of one database. */
export type Borrow = (waitMsMax: number) => Promise<BorrowedSession>

type Settings = readonly (readonly [name: string, value: string])[]

const WAIT_MS_MAX = 60_000
const NAMES_MAX = 1_000

const FLUSH = encode((writer) => writer.flush())
const SYNC = encode((writer) => writer.sync())
/** PGlite exits if a statement waits for more input. Outside of COPY, it ignores this message. */
const COPY_FAIL = encode((writer) =>
  writer.copyFail('the embedded database does not support it. Use INSERT, or pg_dump --inserts.'),
)
const IDLE = Buffer.from(backend.readyForQuery('idle'), 'latin1')

/** Finds the names of custom settings in a statement, because `pg_settings` does not list them. */
const CUSTOM_SETTING =
  /(?<=\bset\s{1,9}(?:session\s{1,9})?"?|\bset_config\s?\(\s?')\w{1,63}\.[\w.]{1,200}/gi

/** The start of a statement that leaves nothing in the session, unless it matches `SESSION_STATE`. */
const ORDINARY =
  /^(?:\s|--.*\n|\/\*[^*]*\*\/)*(?:$|(?:select|with|insert|update|delete|begin|commit|rollback|savepoint|release|set (?:local|transaction))\b)/i
const SESSION_STATE =
  /set_config(?!\([^()]*, ?true\))|advisory_lock|\b(?:pg_)?temp(?:orary)?\b|pg_settings/i

/** The settings that a server reports to a new client. */
const SELECT_REPORTED = `
  select name, current_setting(name) from unnest(array['server_version', 'server_encoding',
    'client_encoding', 'DateStyle', 'IntervalStyle', 'TimeZone', 'integer_datetimes', 'is_superuser',
    'session_authorization', 'standard_conforming_strings', 'application_name']) as name`

/** `shared` are the channels on which the session listens for its clients. */
const selectLostState = (shared: readonly string[]): string => `
  select 'temporary tables' from pg_class where pg_my_temp_schema() <> 0 and relnamespace = pg_my_temp_schema()
  union select 'advisory locks' from pg_locks where locktype = 'advisory'
  union select 'cursors' from pg_cursors
  union select 'PREPARE' from pg_prepared_statements where from_sql
  union select 'LISTEN' from pg_listening_channels() as channel
    where '"' || channel || '"' <> all(array[${shared.map(pg.escapeLiteral).join()}]::text[])`

/** The time during which a client has the session. */
interface Loan {
  readonly session: BorrowedSession
  /** The client's prepared statements that the session has. */
  readonly parsed: Set<string>
  readonly onEnd: () => void
  serviceSettings: Settings
  /** True while every statement was ordinary. Reading the session's state costs more than most transactions. */
  isOrdinary: boolean
}

/** What the session of a client needs from its port. */
export interface SessionOptions {
  readonly borrow: Borrow
  /** Called when the client gets the session, and its result when the client returns it. */
  readonly onLoan: () => () => void
  /** Without a service, there are no settings to give back, and all notifications come from clients. */
  readonly hasService: boolean
  readonly subscriptions: Subscriptions
  readonly deliver: Deliver
}

/** The state of one client. Only `close` may be called while another method is running. */
export class ClientSession {
  readonly #borrow: Borrow
  readonly #onLoan: () => () => void
  readonly #hasService: boolean
  readonly #subscriptions: Subscriptions
  readonly #deliver: Deliver
  /** The Parse message of each prepared statement. */
  readonly #statements = new Map<string, Buffer>()
  readonly #customNames = new Set<string>()
  #settings: Settings = []
  #loan: Loan | undefined
  #isBusy = false
  #isClosed = false

  constructor({ borrow, onLoan, hasService, subscriptions, deliver }: SessionOptions) {
    this.#subscriptions = subscriptions
    this.#deliver = deliver
    this.#hasService = hasService
    this.#borrow = borrow
    this.#onLoan = onLoan
  }

  /** Applies the settings of the startup message, and returns those that the client must be told. */
  async open(settings: Settings): Promise<Settings> {
    this.#settings = settings
    for (const [name] of settings) if (name.includes('.')) this.#customNames.add(name)
    return this.#withLoan(async (loan) => {
      const reported = await query(loan.session, SELECT_REPORTED)
      await this.#giveBack(loan)
      return reported
    })
  }

  /** Returns the response to a message. After an error, the session must be closed. */
  async send(message: FrontendMessage, bytes: Buffer): Promise<Buffer> {
    if ('text' in message)
      for (const name of message.text.match(CUSTOM_SETTING) ?? []) this.#customNames.add(name)
    if (this.#statements.size + this.#customNames.size > NAMES_MAX)
      throw new Error(`a connection can have ${NAMES_MAX} prepared statements and custom settings`)
    const change = this.#hasService || this.#loan ? undefined : toChannelChange(message)
    if (change !== undefined) return this.#subscribe(change)
    return this.#withLoan(async (loan) => {
      loan.isOrdinary &&= isOrdinary(message, loan)
      const response = this.#subscriptions.route(await this.#forward(loan, message, bytes))
      const canEnd = message.kind === 'query' || message.kind === 'sync'
      if (!canEnd || !response.subarray(-IDLE.length).equals(IDLE)) return response
      if (!loan.isOrdinary) this.#settings = await this.#readSettings(loan.session)
      const lost = loan.isOrdinary
        ? []
        : await query(loan.session, selectLostState(this.#subscriptions.identifiers))
      await this.#giveBack(loan)
      const warnings = lost.map(([what]) =>
        backend.warning(
          `the embedded database keeps ${what} only until the end of the transaction`,
        ),
      )
      return Buffer.concat([Buffer.from(warnings.join(''), 'latin1'), response])
    })
  }

  /** Rolls back the open transaction, and stops a running statement. It never rejects. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#subscriptions.apply(this.#deliver, { tag: 'UNLISTEN', channel: undefined })
    const loan = this.#loan
    if (loan === undefined) return
    if (this.#isBusy) return this.#release({ broken: true })
    try {
      // Sync would commit an unfinished batch, so a rollback comes first. After an error, the
      // server skips that rollback and needs the second.
      await loan.session.exchange(
        Buffer.concat([encode((writer) => writer.query('rollback')), SYNC]),
      )
      await query(loan.session, 'rollback')
      await this.#giveBack(loan)
    } catch {
      this.#release({ broken: true })
    }
  }

  /** It takes the session, because the transaction of another client could otherwise commit without the channel. */
  #subscribe(change: ChannelChange): Promise<Buffer> {
    return this.#withLoan(async (loan) => {
      if (!this.#isClosed) this.#subscriptions.apply(this.#deliver, change)
      await this.#giveBack(loan)
      return Buffer.concat([Buffer.from(backend.commandComplete(change.tag), 'latin1'), IDLE])
    })
  }

  async #withLoan<T>(work: (loan: Loan) => Promise<T>): Promise<T> {
    if (this.#isClosed) throw new Error('the connection is closed')
    this.#isBusy = true
    try {
      return await work(this.#loan ?? (await this.#take()))
    } finally {
      this.#isBusy = false
    }
  }

  async #take(): Promise<Loan> {
    const session = await this.#borrow(WAIT_MS_MAX)
    if (this.#isClosed) {
      session.release({ broken: false })
      throw new Error('the connection is closed')
    }
    const loan: Loan = {
      session,
      parsed: new Set(),
      onEnd: this.#onLoan(),
      serviceSettings: [],
      isOrdinary: true,
    }
    this.#loan = loan
    if (this.#hasService) loan.serviceSettings = await this.#readSettings(session)
    await resetSession(session, this.#settings, this.#subscriptions.identifiers)
    return loan
  }

  async #giveBack({ session, serviceSettings }: Loan): Promise<void> {
    // The next client resets the session when it takes it.
    if (this.#hasService) await resetSession(session, serviceSettings)
    this.#release({ broken: false })
  }

  #release(options: { readonly broken: boolean }): void {
    this.#loan?.onEnd()
    this.#loan?.session.release(options)
    this.#loan = undefined
  }

  async #forward(
    { session, parsed }: Loan,
    message: FrontendMessage,
    bytes: Buffer,
  ): Promise<Buffer> {
    const exchange = async (sent: Buffer): Promise<Buffer> =>
      Buffer.from(await session.exchange(Buffer.concat([sent, COPY_FAIL, FLUSH])))
    const used = statementUsedBy(message)
    const parse = used === undefined || parsed.has(used) ? undefined : this.#statements.get(used)
    if (used !== undefined && parse !== undefined) {
      const response = await exchange(parse)
      if (!parseResponse(response).isParsed) return response
      parsed.add(used)
    }
    const response = await exchange(bytes)
    if (message.kind === 'parse' && parseResponse(response).isParsed) {
      this.#statements.set(message.name, Buffer.from(bytes))
      parsed.add(message.name)
    }
    if (message.kind === 'close' && !message.isPortal) this.#statements.delete(message.name)
    return response
  }

  /** The role comes last, because it may not be allowed to change the other settings. */
  async #readSettings(session: BorrowedSession): Promise<Settings> {
    const unlisted = [...this.#customNames, 'session_authorization', 'role'].map(pg.escapeLiteral)
    return query(
      session,
      `select name, setting from pg_settings where source = 'session' and name !~ '^transaction_'
       union all select name, current_setting(name) from unnest(array[${unlisted.join()}]) as name
       where current_setting(name, true) <> ''`,
    )
  }
}

/** A statement that was prepared in an earlier transaction does not count as ordinary. */
function isOrdinary(message: FrontendMessage, { parsed }: Loan): boolean {
  if (message.kind === 'bind') return parsed.has(message.statement)
  if (!('text' in message)) return true
  const { text } = message
  return !SESSION_STATE.test(text) && text.split(';').every((each) => ORDINARY.test(each))
}

function statementUsedBy(message: FrontendMessage): string | undefined {
  if (message.kind === 'bind') return message.statement
  return message.kind === 'describe' && !message.isPortal ? message.name : undefined
}

async function resetSession(
  session: BorrowedSession,
  settings: Settings,
  channels: readonly string[] = [],
): Promise<void> {
  await query(session, 'discard all')
  const changes = settings.map(
    (pair) => `select set_config(${pair.map(pg.escapeLiteral).join()}, false)`,
  )
  const listens = channels.map((identifier) => `listen ${identifier}`)
  // In PGlite, DISCARD does not reset the session's user.
  await query(session, ['set session authorization postgres', ...changes, ...listens].join('; '))
}

/** Returns the first two columns of each row. */
async function query(session: BorrowedSession, text: string): Promise<Settings> {
  const { rows, error } = parseResponse(
    await session.exchange(encode((writer) => writer.query(text))),
  )
  if (error !== undefined) throw error
  return rows.map(([name, value]) => [name ?? '', value ?? ''])
}

function encode(write: (writer: Writer) => void): Uint8Array {
  const writer = new Writer()
  write(writer)
  return writer.take()
}
