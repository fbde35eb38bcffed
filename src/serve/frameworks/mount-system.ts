/**
 * Runs a system inside an existing application, whose server takes the place of the public port.
 *
 * Invariants:
 *   drain-follows-public-responses: The services drain only after every public request that they accepted has its
 *     response, because such a request may still call another service in this process.
 *   server-closes-before-the-services: The application's server closes after the shutdown delay and before the
 *     services.
 */
import { Server } from 'node:net'
import { assertRunsOnNode } from '../../core/base/modules/runtime-check.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { RunningSystem } from '../../services/host/run-system.ts'
import { assertKnownOptions } from '../../core/model/options.ts'
import type { System } from '../../services/model/system.ts'
import {
  createErrorFormatter,
  type ErrorFormatter,
} from '../../services/server/http/error-format.ts'
import { createRouter } from '../../services/server/router.ts'
import { problemReply } from '../../core/http/problem-details.ts'
import type { Listener, WireHandler } from '../../core/base/world/network.ts'
import type { Holdfast } from '../../core/client/client.ts'
import { SERVE_OPTIONS, type ServeOptions } from '../serve-options.ts'
import { serveWith } from '../serve.ts'
import { closeServer, disableKeepAlive } from './application-server.ts'

/** A running system that has no public port of its own. */
export interface MountedSystem extends Holdfast, Omit<RunningSystem, 'origin' | 'drain'> {
  readonly system: System
  /** Handles what the public port would, including `/livez` and `/readyz`. */
  readonly handlePublic: WireHandler
  /**
   * Returns true if a service in this process declares the route. The path may have a query string.
   * `OPTIONS` matches only if the system declares `cors`.
   */
  hasRoute(method: string, path: string): boolean
  /** Returns true if `/readyz` passes. It never rejects. */
  isReady(): Promise<boolean>
  /**
   * Fails readiness, keeps serving for `HOLDFAST_SHUTDOWN_DELAY_MS`, closes `server`, and then
   * finishes the accepted requests and stops. Later requests get a 503. A repeated call waits for
   * the first.
   *
   * Each connection of `server` is closed after its response, or after 65 seconds. Without `server`,
   * the application must close it.
   *
   * @throws TypeError if `server` is not a server of Node.js. The system then keeps running.
   */
  drain(server?: Server): Promise<void>
}

/**
 * Like `serve`, but opens no public port. Pass the result to `holdfast/express`, `holdfast/fastify`
 * or `holdfast/hono` (docs/services/mounting.md).
 *
 * @throws the errors of `serve`.
 * @example
 * const mounted = await mount(shop)
 * const server = express().use(expressMiddleware(mounted)).listen(3000)
 * process.once('SIGTERM', () => mounted.drain(server))
 */
export async function mount(system: System, options: ServeOptions = {}): Promise<MountedSystem> {
  assertRunsOnNode('`mount`')
  assertKnownOptions('mount', options, SERVE_OPTIONS)
  const requests = new PublicRequests(system)
  const running = await serveWith(system, options, (gateway) => requests.listen(gateway))
  const routers = system.services
    .filter(({ name }) => running.services.some((each) => each.name === name))
    .map((service) => createRouter(service, 'public', system.http.basePath))
  const { origin: _origin, ...members } = running
  return {
    ...members,
    system,
    handlePublic: requests.handle,
    hasRoute(method, path) {
      const isPreflight = method === 'OPTIONS' && system.http.cors !== undefined
      const wanted = isPreflight ? 'other method' : 'operation'
      return routers.some((find) => find(method, path).kind === wanted)
    },
    async isReady() {
      const { signal } = new AbortController()
      const probe = { method: 'GET', path: '/readyz', headers: {}, signal }
      const { status } = await requests.handle({ ...probe, readBody: () => new Uint8Array() })
      return status === 200
    },
    async drain(server) {
      if (server !== undefined && !(server instanceof Server))
        throw new TypeError('pass the result of `listen` to `drain`, or `app.server` in Fastify')
      requests.beginShutdown(server)
      return running.drain()
    },
  }
}

/** Tracks the requests that the application passes on, as the public port does for connections. */
class PublicRequests {
  readonly #inFlight = new Set<Promise<unknown>>()
  #gateway: WireHandler | undefined
  #server: Server | undefined
  #isStopping = false
  readonly #formatError: ErrorFormatter

  constructor({ http }: System) {
    this.#formatError = createErrorFormatter(http) ?? ((_, response) => response)
  }

  listen(gateway: WireHandler): Listener {
    this.#gateway = gateway
    return { origin: '', close: async () => this.#close() }
  }

  beginShutdown(server: Server | undefined): void {
    if (this.#isStopping) return
    this.#isStopping = true
    this.#server = server
    if (server !== undefined) disableKeepAlive(server)
  }

  readonly handle: WireHandler = async (request) => {
    const pending =
      this.#gateway?.(request) ?? Promise.resolve(this.#formatError(request, drainingResponse()))
    this.#inFlight.add(pending)
    const response = await pending.finally(() => this.#inFlight.delete(pending))
    // A closing server would otherwise wait for this connection's keep-alive timeout.
    return this.#isStopping
      ? { ...response, headers: { ...response.headers, connection: 'close' } }
      : response
  }

  async #close(): Promise<void> {
    if (this.#server !== undefined) await closeServer(this.#server)
    this.#gateway = undefined
    await Promise.allSettled(this.#inFlight)
  }
}

function drainingResponse(): Awaited<ReturnType<WireHandler>> {
  const reply = problemReply(new HoldfastError('HF_DRAINING', { detail: 'the system is stopping' }))
  return { ...reply, headers: { ...reply.headers, 'retry-after': '1' } }
}
