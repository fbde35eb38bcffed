/**
 * The server's end of one PostgreSQL connection: its startup, its message loop and its end.
 *
 * Every password and database name is accepted, and a user without a role is the superuser. Bytes
 * take no simulated time, because the session adds latency and faults to each statement.
 *
 * Invariants:
 *   wire-messages-are-handled-serially: Messages are handled one at a time, and only once the client waits for a
 *     response.
 *   lost-session-closes-silently: A lost session closes the socket without a message, as a network failure does. If a
 *     limit of the simulation caused it, the client first gets an error that names the limit.
 *   notifications-arrive-between-transactions: Notifications are delivered only between transactions.
 */
import type { EncodedMessage } from '../postgres.ts'
import { type Login, SUPERUSER } from '../roles.ts'
import { ConnectionLostError, messageOf } from '../statement.ts'
import type { WireSession } from '../wire-session.ts'
import type { SocketListener } from '../../node/sockets/memory-socket.ts'
import type { Connection } from '../../node/sockets/protocols.ts'
import { type Command, createLoginCommand, createSettingCommands } from './commands.ts'
import * as backend from '../../../wire/index.ts'
import {
  type FrontendMessage,
  MessageDecoder,
  readSettings,
  type StartupMessage,
} from '../../../wire/index.ts'
import { QueryProtocol, toQuery } from './query-protocol.ts'

/** What a connection needs from the server. */
export interface WireServer {
  /** Opens a session. Rejects if the database refuses it. */
  openSession(): Promise<WireSession>
  /** The open sessions of this process, by the process ID that their client was given. */
  readonly sessions: Map<number, WireSession>
  nextProcessId(): number
  findLogin(user: string): Login
  /** Returns the settings with which a session of this user starts. */
  findDefaults(user: string): ReadonlyMap<string, string>
}

/** The settings that PostgreSQL reports at startup and that drivers read. */
const REPORTED_SETTINGS = Object.entries({
  client_encoding: 'UTF8',
  DateStyle: 'ISO, MDY',
  default_transaction_read_only: 'off',
  in_hot_standby: 'off',
  integer_datetimes: 'on',
  IntervalStyle: 'postgres',
  is_superuser: 'on',
  server_encoding: 'UTF8',
  server_version: '18.0',
  standard_conforming_strings: 'on',
  TimeZone: 'UTC',
}).map(([name, value]) => backend.parameterStatus(name, value))

/** The messages after which a client waits. */
const FLUSHING_KINDS = new Set(['query', 'sync', 'flush', 'terminate'])

/** Serves one socket. */
export class WireConnection implements SocketListener {
  readonly #socket: Connection
  readonly #server: WireServer
  readonly #decoder = new MessageDecoder()
  readonly #received: FrontendMessage[] = []
  readonly #notifications: EncodedMessage[] = []
  #phase: 'startup' | 'busy' | 'waiting' | 'closed' = 'startup'
  #open: { readonly session: WireSession; readonly protocol: QueryProtocol } | undefined
  #processId = 0
  /** True if the last response was ReadyForQuery. */
  #isReady = true
  #isLost = false

  constructor(socket: Connection, server: WireServer) {
    this.#socket = socket
    this.#server = server
  }

  /** True while it works on a request. */
  get isBusy(): boolean {
    return this.#phase === 'busy'
  }

  onData(bytes: Buffer): void {
    this.#decoder.push(bytes)
    try {
      while (this.#phase === 'startup') {
        const message = this.#decoder.nextStartup()
        if (message === undefined) return
        this.#onStartupMessage(message)
      }
      for (let next = this.#decoder.next(); next !== undefined; next = this.#decoder.next())
        this.#received.push(next)
    } catch (error) {
      return this.#failWith({ code: '08P01', message: messageOf(error) })
    }
    if (this.#phase === 'waiting') this.#guard(this.#handleReceived())
  }

  onClose(): void {
    // A client that says goodbye expects the statements that it sent earlier to run.
    const isOrderly = this.#received.at(-1)?.kind === 'terminate' && !this.#socket.from.isDead
    if (!isOrderly) this.#close()
  }

  #onStartupMessage(message: StartupMessage): void {
    if (message.kind === 'startup') {
      this.#phase = 'busy'
      if (message.minorVersion > 0) this.#write([backend.NEGOTIATE_VERSION])
      this.#guard(this.#start(message.parameters))
    } else if (message.kind === 'cancelRequest') {
      this.#server.sessions.get(message.processId)?.cancel()
      this.#close()
    } else this.#write([message.kind === 'sslRequest' ? 'S' : 'N'])
  }

  async #start(parameters: ReadonlyMap<string, string>): Promise<void> {
    if (parameters.has('replication')) this.#reportUnsupported('the replication protocol')
    const session = await this.#server.openSession()
    if (this.#isClosed) return session.close()
    const protocol = new QueryProtocol(session, (feature) => this.#reportUnsupported(feature))
    this.#open = { session, protocol }
    this.#processId = this.#server.nextProcessId()
    this.#server.sessions.set(this.#processId, session)
    session.onNotification = (notification) => {
      this.#notifications.push(backend.notificationResponse(notification, this.#processId))
      this.#deliverNotifications()
    }
    this.#guard(session.broken.then(() => this.#onLost()))
    const user = parameters.get('user') || SUPERUSER
    const defaults = new Map([...this.#server.findDefaults(user), ...readSettings(parameters)])
    if (session.settings !== undefined) session.settings.defaults = defaults
    const settings = [...this.#logIn(user), ...createSettingCommands(defaults)]
    const { results, error } = await session.exchange(settings.map((each) => toQuery(each)))
    if (error !== undefined) return this.#failWith(error)
    this.#write([
      backend.AUTHENTICATION_OK,
      ...REPORTED_SETTINGS,
      ...results.flatMap(({ notices = [] }) => notices),
      backend.backendKeyData(this.#processId),
      backend.readyForQuery('idle'),
    ])
    return this.#handleReceived()
  }

  #logIn(user: string): readonly Command[] {
    const login = this.#server.findLogin(user)
    if (login === 'unknown')
      this.#socket.reportUnsupported(
        `connected as '${user}' to a database that has row-level security but no such role (create the role in \`schema\`, with the privileges that it has in production)`,
      )
    return login === 'role' ? [createLoginCommand(user)] : []
  }

  async #handleReceived(): Promise<void> {
    const protocol = this.#open?.protocol
    if (protocol === undefined || this.#isClosed) return
    this.#phase = 'busy'
    while (this.#received.some(({ kind }) => FLUSHING_KINDS.has(kind))) {
      const message = this.#received.shift()
      if (message === undefined || message.kind === 'terminate') return this.#close()
      await protocol.handle(message, this.#received)
      if (this.#isClosed) return
      if (FLUSHING_KINDS.has(message.kind)) this.#write(protocol.takeOutput())
      this.#isReady = message.kind === 'query' || message.kind === 'sync'
    }
    this.#phase = 'waiting'
    if (this.#isLost) this.#close()
    else this.#deliverNotifications()
  }

  #deliverNotifications(): void {
    if (this.#phase === 'waiting' && this.#isReady && this.#open?.session.status === 'idle')
      this.#write(this.#notifications.splice(0))
  }

  /** If a statement is in flight, its failure closes the socket, after the network's latency. */
  #onLost(): void {
    this.#isLost = true
    if (this.#phase === 'waiting') this.#close()
  }

  #guard(work: Promise<void>): void {
    work.catch((error: unknown) => {
      if (!(error instanceof ConnectionLostError))
        this.#failWith({ code: '08006', message: messageOf(error) })
      else if (error.limit !== undefined) this.#failWith(error)
      else this.#close()
    })
  }

  #reportUnsupported(feature: string): void {
    this.#socket.reportUnsupported(`used ${feature}, which the simulator does not support,`)
  }

  #failWith(error: object): void {
    this.#write([backend.errorResponse('FATAL', error)])
    this.#close()
  }

  #write(messages: readonly EncodedMessage[]): void {
    if (!this.#isClosed) this.#socket.write(Buffer.from(messages.join(''), 'latin1'))
  }

  get #isClosed(): boolean {
    return this.#phase === 'closed'
  }

  #close(): void {
    if (this.#isClosed) return
    this.#phase = 'closed'
    this.#server.sessions.delete(this.#processId)
    this.#open?.session.close()
    this.#socket.end()
  }
}
