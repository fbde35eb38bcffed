/**
 * The `Network` of one service or client that authenticates with mutual TLS.
 *
 * Invariants:
 *   services-require-mutual-tls: A request to a service is sent over mutual TLS or not at all. Other requests use
 *     ordinary HTTP or HTTPS, and never present the certificate.
 *   certificate-changes-apply-promptly: A changed file takes effect within three intervals, and an expired or untrusted
 *     peer is disconnected within one more. A read that hangs does not delay the check for expiry.
 *   rotation-fails-no-request: Replacing a valid certificate with another valid one fails no request.
 */
import type { RequestListener, Server } from 'node:http'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { assertKnownOptions } from '../../core/model/options.ts'
import {
  describeInvalidIdentities,
  type IdentityOptions,
  ServiceIdentities,
} from '../policy/service-identity.ts'
import { header } from '../../core/http/headers.ts'
import type {
  Address,
  Listener,
  OutgoingRequest,
  WireHandler,
  WireResponse,
} from '../../core/base/world/network.ts'
import { afterUnref } from '../../core/base/world/node.ts'
import type { Network } from '../../core/base/world/world.ts'
import { httpNetwork } from '../http/network.ts'
import { listen } from '../../core/http/node/server.ts'
import { verifiedPeers } from '../../core/http/node/verified-peer.ts'
import { limitAlerts } from './alerts.ts'
import { Authenticator } from './authenticator.ts'
import { CalleePool } from './callee-pool.ts'
import { CertificateFiles, type KeyPair } from './certificate-files.ts'
import { createTlsConnector } from './tls-connector.ts'
import { createTlsServer } from './tls-server.ts'

/** Options for `mutualTlsNetwork`. */
export interface MutualTlsOptions extends IdentityOptions {
  /** The name of this service or client. The certificate must have the identity of this name. */
  readonly name: string
  /** The path of the PEM certificate, followed by any intermediate certificates. */
  readonly certFile: string
  /** The path of the unencrypted PEM private key. It can be the same file as `certFile`. */
  readonly keyFile: string
  /** The path of the trusted root certificates. The system's CAs are not trusted. */
  readonly caFile: string
  /**
   * Receives HF_CERTIFICATE_INVALID if a file cannot be reloaded or renewal is overdue, and
   * HF_PEER_UNAUTHENTICATED for rejected peers. Each distinct error arrives at most once a minute.
   *
   * @defaultValue `process.emitWarning`
   */
  readonly onError?: (error: unknown) => void
}

/** A network with an identity. */
export interface MutualTlsNetwork extends Network {
  /**
   * Creates an HTTPS server for your own request listener, such as an Express application. It
   * accepts only clients with an identity, which `nodeListener` passes to a mounted service.
   */
  createServer(listener: RequestListener): Server
  /** Returns the name of the client on a socket that `createServer` accepted. */
  callerOf(socket: object): string | undefined
  /** Stops reloading the files and destroys all connections. Close the listeners first. */
  close(): Promise<void>
}

const OPTIONS = ['name', 'certFile', 'keyFile', 'caFile', 'identity', 'identities', 'onError']

/** How often the files are read and the open connections are reviewed. */
const INTERVAL_MS = 500

/**
 * Creates a network that uses mutual TLS 1.3 with SPIFFE IDs between services. It reloads its files
 * without a restart, and closes a connection within 2 seconds after the peer's certificate expires
 * or its CA is removed. `serve` does this for you when `HOLDFAST_TLS_*` is set.
 *
 * @throws HF_CONFIG_INVALID, HF_CERTIFICATE_INVALID (effect none)
 * @example
 * const network = await mutualTlsNetwork({
 *   name: 'reports',
 *   identity: 'spiffe://shop.example/ns/shop/sa/{service}',
 *   certFile: '/tls/tls.crt',
 *   keyFile: '/tls/tls.key',
 *   caFile: '/tls/ca.crt',
 * })
 * network.createServer(expressApp).listen(4001)
 */
export async function mutualTlsNetwork(options: MutualTlsOptions): Promise<MutualTlsNetwork> {
  assertKnownOptions('mutualTlsNetwork', options, OPTIONS)
  const detail = describeInvalidIdentities(options, 'spiffe')
  if (detail !== undefined) throw new HoldfastError('HF_CONFIG_INVALID', { detail })
  const identities = new ServiceIdentities(options)
  const files = await CertificateFiles.open(options, identities.idOf(options.name))
  const { onError = (error) => process.emitWarning(String(error)) } = options
  return new TlsNetwork(files, identities, onError)
}

class TlsNetwork implements MutualTlsNetwork {
  readonly #files: CertificateFiles
  readonly #authenticator: Authenticator
  readonly #external = httpNetwork()
  readonly #reportFile: (error: unknown) => void
  readonly #reportPeer: (detail: string) => void
  /** The pools by callee. Callees are declared, so their number is bounded. */
  readonly #pools = new Map<string, CalleePool>()
  /** Pools of previous certificates, which close when their last request has finished. */
  readonly #retiredPools = new Set<CalleePool>()
  #pair: KeyPair
  #cancelTimer: () => void
  #isReloading = false
  #isClosed = false

  constructor(
    files: CertificateFiles,
    identities: ServiceIdentities,
    onError: (error: unknown) => void,
  ) {
    // Separate limits, so that rejected clients cannot hide a problem with the files.
    const reportPeer = limitAlerts(onError)
    this.#reportFile = limitAlerts(onError)
    this.#reportPeer = (detail) =>
      reportPeer(new HoldfastError('HF_PEER_UNAUTHENTICATED', { detail }))
    this.#files = files
    this.#pair = files.current.pair
    this.#authenticator = new Authenticator(files, identities, this.#reportPeer)
    this.#cancelTimer = afterUnref(INTERVAL_MS, () => this.#onInterval())
  }

  send(origin: string, request: OutgoingRequest): Promise<WireResponse> {
    const { callee } = request
    if (this.#isClosed) return rejectAsNotSent('the network was closed')
    if (callee !== undefined) return this.#poolOf(callee).send(origin, request)
    // services-require-mutual-tls: a wrapper around this network may have copied the request without its callee.
    if (request.headers[header.caller] !== undefined)
      return rejectAsNotSent('a request to a service must name its `callee`')
    return this.#external.send(origin, request)
  }

  async listen(address: Address, handler: WireHandler): Promise<Listener> {
    if (address.isPublic === true) return listen(address, handler)
    return listen(address, handler, {
      createTlsServer: (options) => createTlsServer(this.#authenticator, options, this.#reportPeer),
    })
  }

  createServer(listener: RequestListener): Server {
    return createTlsServer(this.#authenticator, {}, this.#reportPeer).on('request', listener)
  }

  callerOf(socket: object): string | undefined {
    return verifiedPeers.get(socket)?.name
  }

  async prepare(): Promise<void> {
    await this.#external.prepare?.()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#cancelTimer()
    const closing = [this.#external, ...this.#pools.values(), ...this.#retiredPools]
    await Promise.all(closing.map(async (each) => each.close()))
    this.#authenticator.close()
  }

  #poolOf(callee: string): CalleePool {
    let pool = this.#pools.get(callee)
    if (pool === undefined) {
      pool = new CalleePool(createTlsConnector(this.#authenticator, callee))
      this.#pools.set(callee, pool)
    }
    return pool
  }

  #onInterval(): void {
    this.#cancelTimer = afterUnref(INTERVAL_MS, () => this.#onInterval())
    this.#review()
    if (!this.#isReloading) void this.#reload()
  }

  async #reload(): Promise<void> {
    this.#isReloading = true
    const previous = this.#files.current
    const problems = await this.#files.reload()
    this.#isReloading = false
    if (this.#isClosed) return
    if (this.#files.current !== previous) this.#review()
    for (const problem of problems) this.#reportFile(problem)
  }

  #review(): void {
    this.#authenticator.review()
    if (this.#pair !== this.#files.current.pair) {
      this.#pair = this.#files.current.pair
      for (const pool of this.#pools.values()) this.#retiredPools.add(pool)
      this.#pools.clear()
    }
    for (const pool of this.#retiredPools) {
      if (!pool.isIdle) continue
      this.#retiredPools.delete(pool)
      void pool.close()
    }
  }
}

function rejectAsNotSent(detail: string): Promise<never> {
  return Promise.reject(new HoldfastError('HF_CALL_NOT_SENT', { detail }))
}
