/**
 * Resolves the addresses that programs use, such as `api.stripe.com` or `localhost:3001`, to
 * simulated processes.
 *
 * The first rule that applies decides:
 *   1. An entry of the scenario's `hosts` for the host and port, or else for the host.
 *   2. For a loopback address, the caller if it has listened on the port, or else the first service
 *      that did.
 *   3. The name of a process or a service.
 */
import { HoldfastError } from 'holdfast/internal'
import type { Process } from '../kernel/process.ts'

/** The process that serves each `host` or `host:port`. `null` refuses connections. */
export type HostMap = Readonly<Record<string, string | null>>

/** What is at an address. */
export type Resolution =
  | { readonly kind: 'process'; readonly name: string; readonly port: number }
  /** The scenario maps it to `null`. */
  | { readonly kind: 'refused' }
  /** A loopback port on which no process has listened yet. */
  | { readonly kind: 'unused' }
  | { readonly kind: 'unknown' }

/** The port of an `http` URL that does not specify one. It reaches any program. */
export const HTTP_PORT = 80

/** The port of an `https` URL that does not specify one. */
export const HTTPS_PORT = 443

const LOOPBACK_NAME = /^(?:localhost|127(?:\.\d+){3}|0\.0\.0\.0|\[?::1?\]?)$/
const ADDRESS = /^(\[[\da-f:]+\]|[\w.-]+)(?::(\d{1,5}))?$/i

/** True for `localhost` and the IP addresses that mean the same. */
export function isLoopback(host: string): boolean {
  return LOOPBACK_NAME.test(host)
}

/** The names and addresses of one run. */
export class Hosts {
  /** Processes by lowercase process name and by lowercase service name. */
  readonly #processes = new Map<string, readonly Process[]>()
  readonly #entries = new Map<string, string | null>()
  /** The processes that have listened on each port, in order. */
  readonly #listeners = new Map<number, Set<Process>>()
  readonly #namesByIp = new Map<string, string>()

  /** Makes a process reachable by its own name and by its service name. */
  register(process: Process): void {
    for (const name of new Set([process.name.toLowerCase(), process.service.toLowerCase()])) {
      this.#processes.set(name, [...this.listProcesses(name), process])
    }
  }

  /** Returns the processes with a lowercase process name or service name. */
  listProcesses(name: string): readonly Process[] {
    return this.#processes.get(name) ?? []
  }

  /**
   * Adds entries, which replace earlier ones. Their processes must be registered.
   *
   * @throws HF_CONFIG_INVALID
   */
  add(hosts: HostMap): void {
    for (const [address, target] of Object.entries(hosts)) {
      const [, host, port] = ADDRESS.exec(address.toLowerCase()) ?? []
      if (host === undefined)
        throw new HoldfastError('HF_CONFIG_INVALID', {
          detail: `'${address}' in hosts is not a host name with an optional port`,
          fix: "Omit the scheme and the path, as in 'api.stripe.com' or 'localhost:3001'.",
        })
      if (target !== null) this.#validateTarget(address, target)
      this.#entries.set(toKey(host, port), target?.toLowerCase() ?? null)
    }
  }

  /** Records that a process listens on a port. */
  onListen(process: Process, port: number): void {
    this.#listeners.set(port, (this.#listeners.get(port) ?? new Set()).add(process))
  }

  /** Returns what `caller` finds at a lowercase host and a port. */
  resolve(caller: Process, hostOrIp: string, port: number): Resolution {
    const host = this.#namesByIp.get(hostOrIp) ?? hostOrIp
    const entry = this.#findEntry(host, port)
    if (entry === null) return { kind: 'refused' }
    if (entry !== undefined) {
      const [name = entry, targetPort = HTTP_PORT] = entry.split(':')
      return { kind: 'process', name, port: Number(targetPort) }
    }
    if (!isLoopback(host))
      return this.#processes.has(host) ? { kind: 'process', name: host, port } : { kind: 'unknown' }
    const listeners = this.#listeners.get(port) ?? new Set()
    const [first] = listeners
    const name = listeners.has(caller) ? caller.name : first?.service
    return name === undefined
      ? { kind: 'unused' }
      : { kind: 'process', name: name.toLowerCase(), port }
  }

  /** Returns an IP address that stands for `host` for the rest of the run. */
  assignIp(host: string): string {
    for (const [ip, name] of this.#namesByIp) if (name === host) return ip
    const index = this.#namesByIp.size + 1
    // 198.18.0.0/15 is reserved for testing.
    const ip = `198.18.${index >> 8}.${index & 255}`
    this.#namesByIp.set(ip, host)
    return ip
  }

  #findEntry(host: string, port: number): string | null | undefined {
    if (this.#entries.size === 0) return undefined
    const exact = this.#entries.get(toKey(host, String(port)))
    return exact === undefined ? this.#entries.get(toKey(host, undefined)) : exact
  }

  #validateTarget(address: string, target: unknown): void {
    const [, name = ''] = (typeof target === 'string' && ADDRESS.exec(target.toLowerCase())) || []
    if (this.#processes.has(name)) return
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `hosts maps '${address}' to ${JSON.stringify(target)}, which is not a service, program or stub`,
      fix: `Use one of ${[...this.#processes.keys()].join(', ')}, or null to refuse connections.`,
    })
  }
}

function toKey(host: string, port: string | undefined): string {
  return `${isLoopback(host) ? 'localhost' : host}:${port ?? '*'}`
}

const hostsByIncarnation = new WeakMap<object, Hosts>()

/** Records the hosts that an incarnation sees. */
export function attachHosts(incarnation: object, hosts: Hosts): void {
  hostsByIncarnation.set(incarnation, hosts)
}

/** Returns the hosts that an incarnation sees. There are none if it has no simulated network. */
export function hostsOf(incarnation: object): Hosts {
  return hostsByIncarnation.get(incarnation) ?? new Hosts()
}
