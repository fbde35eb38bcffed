/**
 * Both ends of a mux connection, joined by an in-memory transport that the test controls.
 *
 * Invariants:
 *   P1. Bytes move only in `flush` and `tick`, and nothing waits for real time.
 *   P2. Bytes are copied, and arrive in chunks of the size that the test chose.
 */
import { setImmediate } from 'node:timers/promises'
import type { OutgoingRequest, WireHandler } from '../../packages/holdfast/src/base/world/index.ts'
import { ServerConnection } from '../../packages/holdfast/src/adapters/mux/server-connection.ts'
import { ClientConnection } from '../../packages/holdfast/src/adapters/mux/client-connection.ts'
import type { Connection, Transport } from '../../packages/holdfast/src/adapters/mux/connection.ts'
import { ManualWorld } from './manual-world.ts'

/** One direction of a connection, as seen by the end that writes. */
export class MemoryTransport implements Transport {
  /** Bytes that have been written but not yet delivered. */
  readonly pending: Buffer[] = []
  /** All bytes that have been written. */
  readonly log: Buffer[] = []
  isEnded = false
  isDestroyed = false
  isPaused = false
  isReferenced = true
  /** `write` signals backpressure once this many bytes are pending. */
  highWaterMark = Infinity

  write(bytes: Buffer): boolean {
    this.pending.push(Buffer.from(bytes))
    this.log.push(Buffer.from(bytes))
    return this.pendingBytes < this.highWaterMark
  }

  get pendingBytes(): number {
    return this.pending.reduce((sum, each) => sum + each.length, 0)
  }

  end(): void {
    this.isEnded = true
  }

  destroy(): void {
    this.isDestroyed = true
    this.pending.length = 0
  }

  pause(): void {
    this.isPaused = true
  }

  resume(): void {
    this.isPaused = false
  }

  setReferenced(isReferenced: boolean): void {
    this.isReferenced = isReferenced
  }
}

/** A connected mux client and server. */
export class MuxPair {
  readonly world: ManualWorld = new ManualWorld()
  readonly toServer: MemoryTransport = new MemoryTransport()
  readonly toClient: MemoryTransport = new MemoryTransport()
  readonly client: ClientConnection
  readonly server: ServerConnection
  readonly #callbacks: (() => void)[] = []
  readonly #chunkBytes: number

  constructor(
    handle: WireHandler,
    { chunkBytes = Infinity }: { readonly chunkBytes?: number } = {},
  ) {
    this.#chunkBytes = chunkBytes
    const later = (run: () => void): void => void this.#callbacks.push(run)
    const { clock, timers } = this.world
    const environment = { clock, timers, atEndOfTick: later, afterPromises: later }
    const events = { onReady: (): void => {}, onClosing: (): void => {} }
    this.client = new ClientConnection('callee', events, this.toServer, environment)
    this.server = new ServerConnection({ handle, onClosed: () => {} }, this.toClient, environment)
  }

  /** Runs ticks until no bytes or callbacks are pending. */
  async flush(): Promise<void> {
    while (await this.tick());
  }

  /**
   * Runs one event loop iteration on both ends. Returns true if bytes moved or callbacks are
   * pending.
   */
  async tick(): Promise<boolean> {
    for (const run of this.#callbacks.splice(0)) {
      run()
      // Let the callback's promises settle before the next callback runs, as Node does.
      await setImmediate()
    }
    const toServer = this.#transfer(this.toServer, this.server.connection, this.client.connection)
    const toClient = this.#transfer(this.toClient, this.client.connection, this.server.connection)
    await setImmediate()
    return toServer || toClient || this.#callbacks.length > 0
  }

  /** Silently stops delivering bytes in both directions. */
  blackHole(): void {
    this.toServer.isPaused = true
    this.toClient.isPaused = true
  }

  #transfer(transport: MemoryTransport, to: Connection, from: Connection): boolean {
    const other = transport === this.toServer ? this.toClient : this.toServer
    if (other.isPaused || transport.pending.length === 0) return false
    const bytes = Buffer.concat(transport.pending.splice(0))
    const chunkBytes = Math.min(this.#chunkBytes, bytes.length)
    for (let offset = 0; offset < bytes.length; offset += chunkBytes)
      to.receive(bytes.subarray(offset, offset + chunkBytes))
    from.onDrain()
    if (transport.isEnded && transport.pending.length === 0)
      to.onDisconnect('the other end closed the connection')
    return true
  }
}

/** Builds a request with defaults that the test can override. */
export function muxRequest(overrides: Partial<OutgoingRequest> = {}): OutgoingRequest {
  return {
    method: 'POST',
    path: '/payments/authorize',
    headers: { 'content-type': 'application/json', 'x-mine': 'a b' },
    body: Buffer.from('{"cents":5}'),
    signal: new AbortController().signal,
    responseBytesMax: 10_000_000,
    ...overrides,
  }
}
