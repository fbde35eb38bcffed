/**
 * The simulated network, which tracks listening ports, link faults and in-flight requests.
 *
 * Invariants:
 *   cut-link-drops-messages: A message is dropped if its link is cut when it leaves or when it arrives.
 *   down-process-refuses-connections: A process that is down refuses connections (HF_CALL_NOT_SENT). A process that
 *     crashes while handling a request either resets the connection or never responds (HF_CONNECTION_LOST).
 *   processes-share-no-memory: Processes share no memory: headers and bodies are copied when they are sent.
 *   seed-resolves-shared-names: A name shared by several processes resolves to one of them, chosen by the seed for each
 *     request.
 *   first-port-serves-default-ports: If nothing listens on port 80 or 443 of a process, its first public port serves
 *     them.
 */
import {
  HoldfastError,
  type Listener,
  type Network,
  type OutgoingRequest,
  type WireHandler,
  type WireResponse,
} from 'holdfast/internal'
import { never } from '../kernel/current-process.ts'
import { randomFor } from '../kernel/prng.ts'
import { Exchange, type OpenPort, type ExchangeNetwork } from './exchange.ts'
import type { FaultKind, Faults } from '../kernel/faults/fault.ts'
import type { Monitor } from '../kernel/monitor.ts'
import { attachHosts, Hosts, HTTP_PORT, HTTPS_PORT } from './hosts.ts'
import { Links } from './links.ts'
import type { Incarnation, Process } from '../kernel/process.ts'
import type { Scheduler } from '../kernel/scheduler.ts'

/** The first port assigned to a process that listens on port 0. */
const FIRST_EPHEMERAL_PORT = 49_152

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
  readonly hosts: Hosts = new Hosts()
  readonly links: Links
  readonly #lookups = new Map<string, number>()
  readonly #urls = new Map<string, URL>()
  readonly #ports = new Map<string, OpenPort & { readonly isPublic: boolean }>()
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
    this.hosts.register(process)
  }

  /** Returns the `Network` implementation for one incarnation. */
  connect(incarnation: Incarnation): Network {
    attachHosts(incarnation, this.hosts)
    return {
      send: (origin, request) => this.#send(incarnation, origin, request),
      listen: async (address, handler) => this.#listen(incarnation, address, handler),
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

  /** Returns the live listener at `host:port`, if there is one (first-port-serves-default-ports). */
  findOpenPort(address: string): OpenPort | undefined {
    const openPort = this.#ports.get(address)
    if (openPort !== undefined) return openPort.owner.isDead ? undefined : openPort
    const [host, port] = address.split(':')
    if (Number(port) === HTTPS_PORT) return this.findOpenPort(`${host}:${HTTP_PORT}`)
    if (Number(port) !== HTTP_PORT) return undefined
    return [...this.#ports].find(
      ([key, { isPublic }]) => isPublic && key.startsWith(`${host}:`),
    )?.[1]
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
    const { hostname, port, protocol, host } = this.#parseOrigin(origin)
    const defaultPort = protocol === 'https:' ? HTTPS_PORT : HTTP_PORT
    const found = this.hosts.resolve(from.process, hostname, Number(port || defaultPort))
    if (found.kind === 'refused' || found.kind === 'unused') {
      const detail = `nothing listens on ${host}; the scenario's \`hosts\` can map it to a process`
      return this.#reject(from, hostname, { detail })
    }
    const intended = found.kind === 'process' ? this.#lookUp(from, found.name) : undefined
    if (found.kind === 'unknown' || intended === undefined)
      return this.#rejectUnknownHost(from, hostname)
    const edge = `${from.process.name}>${intended.name}`
    const ordinal = Math.max(this.#ordinals.get(edge) ?? 0, this.faults.firstOrdinal)
    this.#ordinals.set(edge, ordinal + 1)
    this.#edges.add(`${from.process.service}>${intended.service}`)
    this.#requested.add(intended.service)
    const misroute = this.links.findMisroute(from.process.name, intended.name)
    if (misroute === 'unknown') return this.#rejectUnknownHost(from, hostname)
    const target = misroute ?? intended
    const address = `${target.name.toLowerCase()}:${found.port}`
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
    const found = this.hosts.listProcesses(hostname)
    if (found.length < 2) return found[0]
    const lookup = `lookup ${hostname} by ${from.process.name}`
    const ordinal = this.#lookups.get(lookup) ?? 0
    this.#lookups.set(lookup, ordinal + 1)
    return found[Math.floor(randomFor(this.seed, lookup, ordinal) * found.length)]
  }

  #rejectUnknownHost(from: Incarnation, hostname: string): Promise<WireResponse> {
    return this.#reject(from, hostname, {
      detail: `the host name '${hostname}' does not currently resolve to a simulated process`,
      cause: Object.assign(new Error(`getaddrinfo ENOTFOUND ${hostname}`), { code: 'ENOTFOUND' }),
    })
  }

  #reject(
    from: Incarnation,
    hostname: string,
    reason: { readonly detail: string; readonly cause?: Error },
  ): Promise<WireResponse> {
    const error = new HoldfastError('HF_CALL_NOT_SENT', reason)
    return new Promise((_, reject) => {
      const run = (): void => reject(error)
      this.scheduler.at({ afterUs: 500, actor: from, label: `unknown host ${hostname}`, run })
    })
  }

  #listen(
    owner: Incarnation,
    address: Parameters<Network['listen']>[0],
    handler: WireHandler,
  ): Listener {
    const { port: requestedPort, isPublic = false } = address
    const host = owner.process.name.toLowerCase()
    const port = requestedPort === 0 ? this.#findFreePort(host) : requestedPort
    const key = `${host}:${port}`
    if (this.#ports.has(key)) {
      throw new HoldfastError('HF_PORT_IN_USE', {
        detail: `${key} is already in use by ${owner.name}`,
      })
    }
    this.hosts.onListen(owner.process, port)
    this.#listened.add(owner.process.service)
    const openPort = { owner, handler, isPublic }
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
