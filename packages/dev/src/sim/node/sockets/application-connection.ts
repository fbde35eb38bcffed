/**
 * One connection of the application's own pool to the test kit's database.
 *
 * It outlives resets, because a pool treats the loss of an idle connection as an error that ends the process. On its
 * first use in a new run, it opens a new session, and repeats its startup, its `SET` statements and its prepared
 * statements.
 *
 * Invariants:
 *   time-passes-during-application-requests: Simulated time passes while a request is in flight, whoever has sent it.
 *   responses-keep-their-async-context: Responses arrive in the async context of the request, so a job's callbacks stay
 *     in its process.
 *   earlier-runs-reach-nothing: Nothing that a process of an earlier run sends reaches a later one.
 */
import { AsyncResource } from 'node:async_hooks'
import type { Socket } from 'node:net'
import type { Transact } from 'holdfast/internal'
import * as wire from '../../../wire/index.ts'
import { currentExecutionContext, type ExecutionContext } from '../../kernel/current-process.ts'
import type { SocketPeer } from './memory-socket.ts'

/** A session in the database of one run. */
export interface ApplicationSession {
  /** Resolves when the server has nothing more to say about these bytes. */
  send(bytes: Buffer): Promise<void>
  close(): void
}

/** What a run offers to the application's connections. */
export interface ApplicationDatabases {
  /** Runs the calls of the clients that `connect` has returned. */
  readonly transact: Transact
  /** Returns the simulated time, in milliseconds since the Unix epoch. */
  readonly wallMs: () => number
  /** True if the process belongs to this run. */
  has(actor: ExecutionContext): boolean
  /** `onStop` is called if the run ends first. @throws if `name` does not select one of several databases. */
  openSession(name: string | undefined, client: SocketPeer, onStop: () => void): ApplicationSession
}

type Done = (error?: Error | null) => void

const SYNC = Buffer.from('S\0\0\0\u0004', 'latin1')
const SESSION_SETTING = /^\s*set\s+(?!local\b|transaction\b|constraints\b)/i

/** The error for any use of the database between runs. */
export const NOT_RUNNING =
  'the test system is not running. It was stopped, or `reset` has not finished'

/** Connects a socket to whichever run is current. */
export class ApplicationConnection {
  readonly #socket: Socket
  readonly #findRun: () => ApplicationDatabases | undefined
  readonly #decoder = new wire.MessageDecoder()
  /** The messages that restore the session's state, by the setting or the statement that they create. */
  readonly #state = new Map<string, Buffer>()
  #startup: { readonly bytes: Buffer; readonly database: string | undefined } | undefined
  #current: { readonly run: ApplicationDatabases; readonly session: ApplicationSession } | undefined
  #scope = new AsyncResource('application connection')
  /** Resolves when the session has its state back. */
  #restored: Promise<void> = Promise.resolve()
  #isAnswered = true
  #isEnded = false
  #isRestoring = false
  #isInTransaction = false

  constructor(socket: Socket, findRun: () => ApplicationDatabases | undefined) {
    this.#socket = socket
    this.#findRun = findRun
  }

  /** Replaces the methods that would reach the operating system, and reports the connection as open. */
  open(): void {
    const socket = this.#socket
    Object.assign(socket, {
      connecting: false,
      _read: () => {},
      _write: (chunk: Buffer | string, encoding: BufferEncoding, done: Done) => {
        this.#onData(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : Buffer.from(chunk))
        done()
      },
      _writev: undefined,
      _final: (done: Done) => {
        this.#deliver(null)
        done()
      },
      _destroy: (error: Error | null, done: Done) => {
        this.#current?.session.close()
        done(error)
        process.nextTick(() => socket.emit('close', error !== null))
      },
      setTimeout: () => socket,
      ref: () => socket,
      unref: () => socket,
    })
    process.nextTick(() => socket.destroyed || socket.emit('connect'))
  }

  #onData(bytes: Buffer): void {
    this.#scope = new AsyncResource('application connection')
    this.#decoder.push(bytes)
    if (this.#startup === undefined) return this.#onStartup(bytes)
    const requests: Buffer[] = []
    let responses = 0
    const state = [...this.#state.values()]
    for (let next = this.#decoder.nextWithBytes(); next; next = this.#decoder.nextWithBytes()) {
      const { message } = next
      if (message.kind === 'terminate') return this.#deliver(null)
      if (message.kind === 'query' || message.kind === 'sync') responses += 1
      this.#remember(message, next.bytes)
      requests.push(next.bytes)
    }
    const run = currentExecutionContext()?.isDead === true ? undefined : this.#findRun()
    if (run === undefined) return this.#refuse(responses)
    if (this.#current?.run !== run) this.#openSession(run, [this.#startup.bytes, ...state])
    this.#send(Buffer.concat(requests))
  }

  /** A driver writes each message of this phase at once. */
  #onStartup(bytes: Buffer): void {
    const message = this.#decoder.nextStartup()
    if (message === undefined) return
    if (message.kind === 'cancelRequest') return this.#deliver(null)
    if (message.kind !== 'startup') return this.#deliver(message.kind === 'sslRequest' ? 'S' : 'N')
    this.#startup = { bytes, database: message.parameters.get('database') }
    const run = currentExecutionContext()?.isDead === true ? undefined : this.#findRun()
    if (run === undefined) return this.#fail(NOT_RUNNING)
    this.#openSession(run, [])
    this.#send(bytes)
  }

  #remember(message: wire.FrontendMessage, bytes: Buffer): void {
    if (message.kind === 'parse' && message.name !== '')
      this.#state.set(`statement ${message.name}`, Buffer.concat([bytes, SYNC]))
    if (message.kind === 'close' && !message.isPortal)
      this.#state.delete(`statement ${message.name}`)
    if (message.kind === 'query' && !this.#isInTransaction && SESSION_SETTING.test(message.text)) {
      this.#state.delete(message.text)
      this.#state.set(message.text, bytes)
    }
  }

  #openSession(run: ApplicationDatabases, restoring: readonly Buffer[]): void {
    this.#current?.session.close()
    this.#current = undefined
    const client: SocketPeer = {
      write: (bytes) => {
        if (this.#current?.run === run && !this.#isRestoring) this.#onResponse(Buffer.from(bytes))
      },
      end: () => this.#current?.run === run && this.#deliver(null),
      fail: (error) => this.#current?.run === run && this.#socket.destroy(error),
    }
    try {
      const session = run.openSession(this.#startup?.database, client, () => this.#onStop(run))
      this.#current = { run, session }
      this.#isRestoring = restoring.length > 0
      this.#restored = this.#isRestoring ? this.#restore(session, restoring) : Promise.resolve()
    } catch (error) {
      this.#fail(String(Object(error).message))
    }
  }

  async #restore(session: ApplicationSession, messages: readonly Buffer[]): Promise<void> {
    await session.send(Buffer.concat(messages))
    this.#isRestoring = false
  }

  #send(bytes: Buffer): void {
    const current = this.#current
    if (current === undefined) return
    this.#isAnswered = false
    void this.#restored.then(async () => current.session.send(bytes))
  }

  #onResponse(bytes: Buffer): void {
    const end = bytes.toString('latin1', bytes.length - 6)
    if (end.startsWith('Z\0\0\0\u0005')) {
      this.#isInTransaction = !end.endsWith('I')
      this.#isAnswered = true
    }
    this.#deliver(bytes)
  }

  /** A request in flight gets an error, so that its caller returns the connection to the pool. */
  #onStop(run: ApplicationDatabases): void {
    if (this.#current?.run !== run) return
    this.#current = undefined
    this.#isInTransaction = false
    if (!this.#isAnswered) this.#refuse(1)
  }

  #refuse(responses: number): void {
    const error = wire.errorResponse('ERROR', { code: '57P01', message: NOT_RUNNING })
    this.#isAnswered = true
    this.#deliver((error + wire.readyForQuery('idle')).repeat(responses))
  }

  #fail(message: string): void {
    this.#deliver(wire.errorResponse('FATAL', { code: '57P03', message }))
    this.#deliver(null)
  }

  /** `null` ends the connection. */
  #deliver(data: Buffer | string | null): void {
    const socket = this.#socket
    const push = (): void => {
      if (this.#isEnded || socket.destroyed) return
      this.#isEnded = data === null
      socket.push(data, 'latin1')
      // As in Node.js, a socket that nobody reads still notices the end.
      if (data === null) socket.read(0)
    }
    this.#scope.runInAsyncScope(() => process.nextTick(push))
  }
}
