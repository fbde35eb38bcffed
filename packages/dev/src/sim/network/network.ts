/**
 * The simulated network, which tracks listening ports, link faults and in-flight requests.
 *
 * Invariants:
 *   N1. A message is dropped if its link is cut when it leaves or when it arrives.
 *   N2. A process that is down refuses connections (HF_CALL_NOT_SENT). A process that crashes while
 *       handling a request either resets the connection or never responds (HF_CONNECTION_LOST).
 *   N3. Processes share no memory: headers and bodies are copied when they are sent.
 *   N4. A name shared by several processes resolves to one of them, chosen by the seed for each
 *       request.
 */
import {
  HoldfastError,
  type Listener,
  type Network,
  type OutgoingRequest,
  type WireHandler,
  type WireResponse,
} from 'holdfast/internal'
import { never } from '../current-process.ts'
import { randomFor } from '../prng.ts'
import { Exchange, type OpenPort, type ExchangeNetwork } from './exchange.ts'
import type { FaultKind, Faults } from '../faults/fault.ts'
import type { Monitor } from '../monitors/observed-message.ts'
import { Links } from './links.ts'
import type { Incarnation, Process } from '../process/process.ts'
import type { Scheduler } from '../time/scheduler.ts'

/** The default port for an origin that does not specify one. */
const DEFAULT_HTTP_PORT = 80

/** The first port assigned to a process that listens on port 0. */
const FIRST_EPHEMERAL_PORT = 49_152

/**
 * Loopback host names. A program that uses one expects its dependency to run on the same
 * development machine.
 */
const LOOPBACK = new Set(['localhost', '127.0.0.1', '[::1]'])

/** A message that was affected by an injected fault. */
interface FaultedMessage {
  readonly kind: FaultKind
  readonly target: string
  readonly request: OutgoingRequest
}

/** The network between all processes of one run. */
export class SimulatedNetwork implements ExchangeNetwork {
  readonly seed: number
  readonly scheduler: Scheduler
  readonly faults: Faults
  readonly monitor: Monitor
  readonly intercept: ExchangeNetwork['intercept']
  /** Processes by lowercase process name and by lowercase service name. */
  readonly #processes = new Map<string, readonly Process[]>()
  readonly links: Links
  readonly #lookups = new Map<string, number>()
  readonly #urls = new Map<string, URL>()
  readonly #ports = new Map<string, OpenPort>()
  /**
   * The first service that listened on each port. Loopback requests to that port are routed to it.
   */
  readonly #loopbackServices = new Map<string, string>()
  readonly #ordinals = new Map<string, number>()
  readonly #edges = new Set<string>()
  readonly #exchanges = new Set<Exchange>()
  readonly #faultedMessages: FaultedMessage[] = []
  /** The services that have been sent a request, and those that have ever listened on a port. */
  readonly #requested = new Set<string>()
  readonly #listened = new Set<string>()

  constructor(options: {
    readonly seed: number
    readonly scheduler: Scheduler
    readonly faults: Faults
    readonly monitor: Monitor
    readonly intercept?: ExchangeNetwork['intercept']
  }) {
    this.seed = options.seed
    this.scheduler = options.scheduler
    this.faults = options.faults
    this.monitor = options.monitor
    this.intercept = options.intercept
    this.links = new Links(options.scheduler)
  }

  /** Makes a process reachable by its own name and by its service name. */
  register(process: Process): void {
    for (const name of new Set([process.name.toLowerCase(), process.service.toLowerCase()])) {
      this.#processes.set(name, [...(this.#processes.get(name) ?? []), process])
    }
  }

  /** Returns the `Network` implementation for one incarnation. */
  connect(incarnation: Incarnation): Network {
    return {
      send: (origin, request) => this.#send(incarnation, origin, request),
      listen: async ({ port }, handler) => this.#listen(incarnation, port, handler),
    }
  }

  /** The edges that have carried a request, named by service rather than by instance. */
  get edges(): readonly string[] {
    return [...this.#edges]
  }

  /** Describes the in-flight requests that started before `beforeUs`. */
  describeInFlight(beforeUs: number = Infinity): readonly string[] {
    return [...this.#exchanges]
      .filter((exchange) => exchange.isInFlight && exchange.startedAtUs < beforeUs)
      .map(({ description }) => description)
  }

  /**
   * Describes the ports that an incarnation listens on and the requests that it is waiting for or
   * handling.
   */
  describeResources(incarnation: Incarnation): readonly string[] {
    const ports = [...this.#ports].filter(([, { owner }]) => owner === incarnation)
    const exchanges = [...this.#exchanges].filter((each) => each.isHeldBy(incarnation))
    return [
      ...ports.map(([address]) => `it is still listening on ${address}`),
      ...exchanges.map(({ description }) => description),
    ]
  }

  /**
   * Describes the mistake if a service was sent a request and none of its processes has ever
   * listened.
   */
  explainMissingListener(service: string): string | undefined {
    if (!this.#requested.has(service) || this.#listened.has(service)) return undefined
    return (
      `${service} was sent a request but has never listened on a port. Set its entry to the file that calls ` +
      'listen() or exports a handler, and set in env any variable that this depends on'
    )
  }

  /** Returns the live listener at `host:port`, if there is one. */
  findOpenPort(address: string): OpenPort | undefined {
    const openPort = this.#ports.get(address)
    return openPort === undefined || openPort.owner.isDead ? undefined : openPort
  }

  /** Closes the ports of a crashed incarnation and notifies all in-flight exchanges. */
  onCrash(incarnation: Incarnation): void {
    for (const [address, { owner }] of this.#ports) {
      if (owner === incarnation) this.#ports.delete(address)
    }
    for (const exchange of this.#exchanges) exchange.onCrash(incarnation)
  }

  /** The messages that were affected by injected faults. */
  get faultedMessages(): readonly FaultedMessage[] {
    return this.#faultedMessages
  }

  recordFault(kind: FaultKind, target: string, request: OutgoingRequest): void {
    this.#faultedMessages.push({ kind, target, request })
  }

  onExchangeEnd(exchange: Exchange): void {
    this.#exchanges.delete(exchange)
  }

  #send(from: Incarnation, origin: string, request: OutgoingRequest): Promise<WireResponse> {
    if (from.isDead) return never()
    const { hostname: urlHostname, port } = this.#parseOrigin(origin)
    const hostname = LOOPBACK.has(urlHostname)
      ? (this.#loopbackServices.get(port) ?? urlHostname)
      : urlHostname
    const intended = this.#lookUp(from, hostname)
    if (intended === undefined) return this.#rejectUnknownHost(from, hostname)
    const edge = `${from.process.name}>${intended.name}`
    const ordinal = Math.max(this.#ordinals.get(edge) ?? 0, this.faults.firstOrdinal)
    this.#ordinals.set(edge, ordinal + 1)
    this.#edges.add(`${from.process.service}>${intended.service}`)
    this.#requested.add(intended.service)
    const misroute = this.links.findMisroute(from.process.name, intended.name)
    if (misroute === 'unknown') return this.#rejectUnknownHost(from, hostname)
    const target = misroute ?? intended
    const address = `${target.name.toLowerCase()}:${port || DEFAULT_HTTP_PORT}`
    const exchange = new Exchange(this, { from, target, intended, edge, ordinal, address, request })
    this.#exchanges.add(exchange)
    return exchange.response
  }

  /**
   * Parses an origin and caches the result, because the same few origins are used for every call.
   */
  #parseOrigin(origin: string): URL {
    const cached = this.#urls.get(origin)
    if (cached !== undefined) return cached
    const url = new URL(origin)
    this.#urls.set(origin, url)
    return url
  }

  #lookUp(from: Incarnation, hostname: string): Process | undefined {
    const found = this.#processes.get(hostname) ?? []
    if (found.length < 2) return found[0]
    const lookup = `lookup ${hostname} by ${from.process.name}`
    const ordinal = this.#lookups.get(lookup) ?? 0
    this.#lookups.set(lookup, ordinal + 1)
    return found[Math.floor(randomFor(this.seed, lookup, ordinal) * found.length)]
  }

  #rejectUnknownHost(from: Incarnation, hostname: string): Promise<WireResponse> {
    const error = new HoldfastError('HF_CALL_NOT_SENT', {
      detail: `the host name '${hostname}' does not currently resolve to a simulated process`,
      cause: Object.assign(new Error(`getaddrinfo ENOTFOUND ${hostname}`), { code: 'ENOTFOUND' }),
    })
    return new Promise((_, reject) => {
      const run = (): void => reject(error)
      this.scheduler.at({ afterUs: 500, actor: from, label: `unknown host ${hostname}`, run })
    })
  }

  #listen(owner: Incarnation, requestedPort: number, handler: WireHandler): Listener {
    const host = owner.process.name.toLowerCase()
    const port = requestedPort === 0 ? this.#findFreePort(host) : requestedPort
    const key = `${host}:${port}`
    if (this.findOpenPort(key) !== undefined) {
      throw new HoldfastError('HF_PORT_IN_USE', {
        detail: `${key} is already in use by ${owner.name}`,
      })
    }
    if (!this.#loopbackServices.has(`${port}`))
      this.#loopbackServices.set(`${port}`, owner.process.service.toLowerCase())
    this.#listened.add(owner.process.service)
    const openPort = { owner, handler }
    if (!owner.isDead) this.#ports.set(key, openPort)
    return { origin: `http://${key}`, close: async () => this.#close(key, openPort) }
  }

  #findFreePort(host: string): number {
    let port = FIRST_EPHEMERAL_PORT
    while (this.#ports.has(`${host}:${port}`)) port += 1
    return port
  }

  async #close(key: string, openPort: OpenPort): Promise<void> {
    if (this.#ports.get(key) === openPort) this.#ports.delete(key)
    const served = [...this.#exchanges].filter((exchange) => exchange.isServedBy(openPort.owner))
    await Promise.all(served.map(async (exchange) => exchange.served))
  }
}
