/**
 * Patches `http.createServer` so that a program's server listens on the simulated network.
 */
import { EventEmitter } from 'node:events'
import nodeHttp from 'node:http'
import type { AddressInfo } from 'node:net'
import {
  currentEnvironment,
  type ProcessEnvironment,
  type OpenPort,
} from '../programs/process-environment.ts'
import { adaptNodeListener, type NodeListener } from './listener.ts'
import type { Patch } from './patch.ts'

const { createServer: realCreateServer, Server: RealServer } = nodeHttp

/** Returns the patches for `http.createServer` and `http.Server`. */
export function serverPatches(): readonly Patch[] {
  return [
    { target: nodeHttp, key: 'createServer', value: createServer },
    { target: nodeHttp, key: 'Server', value: wrapServerClass() },
  ]
}

function createServer(...args: readonly unknown[]): unknown {
  const environment = currentEnvironment()
  if (environment === undefined) return Reflect.apply(realCreateServer, nodeHttp, args)
  return new SimulatedServer(environment, args.find(isListener))
}

/** Wraps the `Server` constructor in a proxy that creates simulated servers for programs. */
function wrapServerClass(): typeof RealServer {
  return new Proxy(RealServer, {
    construct: (target, args, newTarget): object => {
      const environment = currentEnvironment()
      if (environment !== undefined) return new SimulatedServer(environment, args.find(isListener))
      const real: unknown = Reflect.construct(target, args, newTarget)
      // `Reflect.construct` returns an object, although its type does not say so.
      return real as object
    },
  })
}

function isListener(value: unknown): value is NodeListener {
  return typeof value === 'function'
}

/** The part of Node's `http.Server` that programs use. */
class SimulatedServer extends EventEmitter {
  listening = false
  timeout = 0
  keepAliveTimeout = 5_000
  headersTimeout = 60_000
  requestTimeout = 300_000
  readonly #environment: ProcessEnvironment
  #openPort: OpenPort | undefined

  constructor(environment: ProcessEnvironment, listener: NodeListener | undefined) {
    super()
    this.#environment = environment
    if (listener !== undefined) this.on('request', listener)
  }

  listen(...args: readonly unknown[]): this {
    const onListening = args.find((each) => typeof each === 'function')
    if (onListening !== undefined)
      this.once('listening', () => Reflect.apply(onListening, this, []))
    void this.#listen(parsePort(args[0]))
    return this
  }

  close(onClose?: (error?: Error) => void): this {
    if (onClose !== undefined) this.once('close', onClose)
    this.listening = false
    void this.#openPort?.close().then(() => this.emit('close'))
    return this
  }

  address(): AddressInfo | null {
    const port = this.#openPort?.port
    return port === undefined ? null : { port, address: '::', family: 'IPv6' }
  }

  setTimeout(): this {
    return this
  }

  closeAllConnections(): void {}

  closeIdleConnections(): void {}

  ref(): this {
    return this
  }

  unref(): this {
    return this
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#openPort?.close()
  }

  async #listen(port: number): Promise<void> {
    const handler = adaptNodeListener((request, response) =>
      this.emit('request', request, response),
    )
    try {
      this.#openPort = await this.#environment.listen(port, handler)
      this.listening = true
      this.emit('listening')
    } catch (error) {
      this.emit('error', error)
    }
  }
}

/**
 * Parses `listen(3000)`, `listen('3000')` or `listen({ port: 3000 })`. Anything else means any free
 * port.
 */
function parsePort(requested: unknown): number {
  if (typeof requested === 'object' && requested !== null && 'port' in requested)
    return parsePort(requested.port)
  const port = Number(requested)
  return Number.isInteger(port) && port > 0 ? port : 0
}
