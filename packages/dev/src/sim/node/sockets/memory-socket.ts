/**
 * Connects a real `net.Socket` to the simulator instead of the operating system.
 *
 * The program keeps Node's own class, so streams, agents and parsers work on it unchanged. Only the
 * methods that would reach the operating system are replaced, on the instance.
 *
 * Invariants:
 *   socket-bytes-arrive-in-order: Bytes arrive in order and take no simulated time. The protocol that serves the
 *     connection adds latency and faults to each of its messages.
 *   socket-events-keep-their-context: The socket's events run in the async context that opened it, and never inside a
 *     write.
 *   crashed-socket-emits-nothing: After a crash the socket emits nothing, and the simulator's end is closed at once.
 *   only-the-opener-writes: Only the process that opened a socket writes to it.
 */
import { AsyncResource } from 'node:async_hooks'
import type { AddressInfo, Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { currentExecutionContext, runOutsideSimulation } from '../../kernel/current-process.ts'
import { captureDeepStack } from '../patch/real-io-detector.ts'
import { Incarnation } from '../../kernel/process.ts'
import { yieldToEventLoop } from '../../kernel/real-timers.ts'
import { asFunction } from './node-api.ts'
import { UNSUPPORTED } from './unsupported.ts'

/** The address that both ends of every socket report. */
export const LOOPBACK = { address: '127.0.0.1', family: 'IPv4' } as const

/** The port that the client's end of every socket reports. */
export const CLIENT_PORT = 50_000

/** The simulator's end of a socket. Every method does nothing once the socket is closed. */
export interface SocketPeer {
  write(bytes: Uint8Array): void
  /** Ends the socket's input after the bytes that were written, as a TCP FIN does. */
  end(): void
  /** Destroys the socket with a system error, such as `ECONNRESET`. */
  fail(error: Error): void
}

/** Receives what the program does with its socket. */
export interface SocketListener {
  onData(bytes: Buffer): void
  /** Called once, when the program ends or destroys the socket, or its process crashes. */
  onClose(): void
}

type Done = (error?: Error | null) => void

/** The link between one socket and the simulator. */
export class SocketLink implements SocketPeer {
  #socket: Socket
  #listener: SocketListener | undefined
  readonly #owner: Incarnation
  readonly #addresses: { readonly local: AddressInfo; readonly remote: AddressInfo }
  readonly #scope = new AsyncResource('simulated socket')
  readonly #stopWatchingOwner: () => void
  #isEnded = false
  #isDestroyed = false
  #bytesRead = 0
  #bytesWritten = 0

  constructor(options: {
    readonly socket: Socket
    readonly owner: Incarnation
    readonly local: AddressInfo
    readonly remote: AddressInfo
    readonly listener: SocketListener
  }) {
    this.#socket = options.socket
    this.#owner = options.owner
    this.#addresses = options
    this.#listener = options.listener
    this.#stopWatchingOwner = options.owner.onCrash(() => {
      this.#close()
      queueMicrotask(() => void runOutsideSimulation(async () => closeParser(this.#socket)))
    })
    this.#attach(options.socket)
  }

  write(bytes: Uint8Array): void {
    if (this.#isEnded || bytes.length === 0) return
    const copy = Buffer.from(bytes)
    this.#deliver((socket) => {
      this.#bytesRead += copy.length
      idleTimers.get(socket)?.refresh()
      socket.push(copy)
    })
  }

  end(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#deliver((socket) => {
      socket.push(null)
      // As in Node.js, a socket that nobody reads still notices the end.
      socket.read(0)
    })
  }

  fail(error: Error): void {
    this.#isEnded = true
    this.#deliver((socket) => socket.destroy(error))
  }

  /** Continues the connection on another socket, as `tls.connect({ socket })` does. */
  moveTo(next: Socket): void {
    const previous = this.#socket
    this.#socket = next
    this.#attach(next)
    next.once('close', () => previous.destroy())
  }

  #deliver(work: (socket: Socket) => void): void {
    const run = (): void => {
      if (!this.#isDestroyed && !this.#owner.isDead) work(this.#socket)
    }
    this.#scope.runInAsyncScope(() => process.nextTick(run))
  }

  #close(): void {
    const listener = this.#listener
    this.#listener = undefined
    this.#stopWatchingOwner()
    listener?.onClose()
  }

  #send(socket: Socket, chunk: Buffer | string, encoding: BufferEncoding, done: Done): void {
    const writer = currentExecutionContext()
    if (writer instanceof Incarnation && writer !== this.#owner)
      return writer.onUnsimulatedIo(UNSUPPORTED.sharedSocket, captureDeepStack())
    if (socket.connecting)
      return void socket.once('connect', () => this.#send(socket, chunk, encoding, done))
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk, encoding) : Buffer.from(chunk)
    this.#bytesWritten += bytes.length
    idleTimers.get(socket)?.refresh()
    if (bytes.length > 0) this.#listener?.onData(bytes)
    done()
  }

  #finish(socket: Socket, done: Done): void {
    if (socket.connecting) return void socket.once('connect', () => this.#finish(socket, done))
    this.#close()
    this.end()
    done()
  }

  #destroy(socket: Socket, error: Error | null, done: Done): void {
    Reflect.set(socket, 'connecting', false)
    clearTimeout(idleTimers.get(socket))
    idleTimers.delete(socket)
    if (socket !== this.#socket) this.#socket.destroy()
    this.#isDestroyed = true
    this.#close()
    done(error)
    process.nextTick(() => socket.emit('close', error !== null))
  }

  #attach(socket: Socket): void {
    links.set(socket, this)
    Object.assign(socket, {
      _read: () => {},
      _write: (chunk: Buffer | string, encoding: BufferEncoding, done: Done) =>
        this.#send(socket, chunk, encoding, done),
      _writev: undefined,
      _final: (done: Done) => this.#finish(socket, done),
      _destroy: (error: Error | null, done: Done) => this.#destroy(socket, error, done),
      _getpeername: () => this.#addresses.remote,
      _getsockname: () => this.#addresses.local,
      resetAndDestroy: () => socket.destroy(),
      ref: () => socket,
      unref: () => socket,
    })
    Object.defineProperties(socket, {
      pending: { configurable: true, get: () => socket.connecting },
      bytesRead: { configurable: true, get: () => this.#bytesRead },
      bytesWritten: { configurable: true, get: () => this.#bytesWritten },
    })
  }
}

/**
 * Frees the HTTP parser of a dead process's socket. Node.js does that on `close`, which is never
 * emitted (crashed-socket-emits-nothing), and the parser would keep all of the process's memory alive. It waits until
 * the process's remaining callbacks have run, because they may still use the parser.
 */
async function closeParser(socket: Socket): Promise<void> {
  await yieldToEventLoop()
  const parser: unknown = Reflect.get(socket, 'parser')
  asFunction(Reflect.get(Object(parser), 'close'))?.call(parser)
}

const links = new WeakMap<Socket, SocketLink>()
const idleTimers = new WeakMap<Socket, NodeJS.Timeout>()

/** Returns the link of an in-memory socket, or `undefined` for any other socket. */
export function findLink(socket: Socket): SocketLink | undefined {
  return links.get(socket)
}

/** `socket.setTimeout` in simulated time. Node's own version uses a timer that cannot be patched. */
export function setIdleTimeout(socket: Socket, timeoutMs: number, onTimeout?: () => void): void {
  if (socket.destroyed) return
  Reflect.set(socket, 'timeout', timeoutMs)
  clearTimeout(idleTimers.get(socket))
  idleTimers.delete(socket)
  if (timeoutMs === 0) return void (onTimeout && socket.off('timeout', onTimeout))
  const emit = (): void => void (socket.destroyed || socket.emit('timeout'))
  idleTimers.set(socket, setTimeout(emit, timeoutMs))
  if (onTimeout !== undefined) socket.once('timeout', onTimeout)
}

/** Creates an error like those of the operating system, such as `read ECONNRESET`. */
export function createSystemError(syscall: string, code: string, detail?: string): Error {
  const message = [syscall, code, detail].filter(Boolean).join(' ')
  return Object.assign(new Error(message), { code, syscall })
}

/** Makes a socket look like a `TLSSocket` whose handshake has succeeded. */
export function markSecure(socket: Socket, properties: object = {}): void {
  Object.setPrototypeOf(socket, TLSSocket.prototype)
  Object.assign(socket, {
    encrypted: true,
    authorized: true,
    authorizationError: null,
    getPeerCertificate: () => ({}),
    getProtocol: () => 'TLSv1.3',
    ...properties,
  })
}
