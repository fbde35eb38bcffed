/**
 * Manages the mux connection to one origin: opens it on first use, replaces it as it ages, and
 * falls back to HTTP.
 *
 * Mux is an optional upgrade, so a call never fails because the server does not support it. If the
 * server rejects the upgrade, calls use HTTP and the channel tries the upgrade again later.
 *
 * Invariants:
 *   N1. One connection carries new calls, and at most one handshake is in progress.
 *   N2. A call waits for the handshake only until its own signal aborts, and is not sent while it
 *       waits.
 *   N3. A rejected upgrade is remembered for `REJECTED_RETRY_MS` and no longer.
 */
import { HoldfastError } from '../../base/errors/index.ts'
import {
  type Abort,
  type Clock,
  nodeRandom,
  type OutgoingRequest,
  type WireResponse,
} from '../../base/world/index.ts'
import type { Connector } from '../http/connector.ts'
import { ClientConnection } from './client-connection.ts'
import { dial, type DialResult, STEP_MS_MAX } from './dial.ts'
import { attachSocket, nodeEnvironment, createSocketTransport } from './socket-transport.ts'

/** How long to use HTTP after the server rejects the upgrade. */
const REJECTED_RETRY_MS = 60_000
/** How long to wait before retrying the upgrade if the server was not ready or did not respond. */
const UNAVAILABLE_RETRY_MS = 2_000
/** The client's idle timeout. It is shorter than the server's, so that the client closes first. */
const IDLE_MS_MAX = 60_000
/**
 * The age at which a connection is replaced, because the instances behind a host name change over
 * time.
 */
const AGE_MS_MAX = 300_000
/**
 * The maximum number of calls that may wait for a handshake. It equals the stream limit of a
 * connection.
 */
const WAITING_MAX = 16_384

/**
 * How long to wait for the server's SETTINGS frame, which should immediately follow the upgrade
 * response.
 */
const SETTINGS_MS_MAX = 1_000

/** The limits and timeouts of the mux transport, as shown by `holdfast explain`. */
export const MUX_CONSTANTS: Readonly<Record<string, number>> = {
  connectMsMax: STEP_MS_MAX,
  handshakeMsMax: STEP_MS_MAX + SETTINGS_MS_MAX,
  ageMsMax: AGE_MS_MAX,
  idleMsMax: IDLE_MS_MAX,
  callsMax: WAITING_MAX,
  httpFallbackMs: REJECTED_RETRY_MS,
}

type Upgraded = Extract<DialResult, { readonly kind: 'upgraded' }>

/** The dependencies of a `Channel`. */
export interface ChannelOptions {
  /** Sends a request when no mux connection is available. */
  readonly sendOverHttp: (request: OutgoingRequest) => Promise<WireResponse>
  /** Measures the age of a connection and the time since a rejected upgrade. */
  readonly clock: Clock
  /** Opens the socket. @defaultValue TCP, or ordinary TLS for an `https` origin */
  readonly connect?: Connector | undefined
}

/** Sends requests to one origin over a mux connection, or over HTTP as a fallback. */
export class Channel {
  readonly #origin: string
  readonly #sendOverHttp: ChannelOptions['sendOverHttp']
  readonly #clock: Clock
  readonly #connector: Connector | undefined
  #client: ClientConnection | undefined
  #retireAtMs = 0
  #opening: Promise<ClientConnection | 'http'> | undefined
  #httpUntilMs = 0
  #waiting = 0
  #isClosed = false

  constructor(origin: string, { sendOverHttp, clock, connect }: ChannelOptions) {
    this.#origin = origin
    this.#sendOverHttp = sendOverHttp
    this.#clock = clock
    this.#connector = connect
  }

  get isIdle(): boolean {
    return this.#waiting === 0 && this.#opening === undefined && this.#client?.isBusy() !== true
  }

  /** Sends a request and reads the whole response. @throws HF_CALL_NOT_SENT, HF_CONNECTION_LOST */
  send(request: OutgoingRequest): Promise<WireResponse> {
    const client = this.#client
    if (client === undefined || !client.isOpen) return this.#connectAndSend(request)
    if (this.#clock.monotonicMs() >= this.#retireAtMs) this.#replace()
    return client.send(request)
  }

  /** Closes the connection and fails all its calls. */
  close(): void {
    this.#isClosed = true
    this.#client?.connection.close('the network was closed')
  }

  async #connectAndSend(request: OutgoingRequest): Promise<WireResponse> {
    const abort = request.abort ?? request.signal
    if (this.#isClosed) throw notSentError('the network was closed', undefined)
    if (abort.aborted) throw notSentError('the call was canceled before it was sent', abort.reason)
    if (this.#clock.monotonicMs() < this.#httpUntilMs) return this.#sendOverHttp(request)
    const client = await this.#waitForConnection(abort)
    return client === 'http' ? this.#sendOverHttp(request) : client.send(request)
  }

  async #waitForConnection(abort: Abort): Promise<ClientConnection | 'http'> {
    if (this.#waiting >= WAITING_MAX) {
      throw notSentError(
        `${this.#origin}: ${WAITING_MAX} calls are already waiting for a mux connection`,
        undefined,
      )
    }
    this.#waiting += 1
    try {
      return await unlessAborted(this.#connect(), abort)
    } finally {
      this.#waiting -= 1
    }
  }

  /** Starts a handshake, or returns the one in progress. */
  #connect(): Promise<ClientConnection | 'http'> {
    if (this.#opening === undefined) {
      this.#opening = this.#open()
      // The promise may have no waiters, if all of them aborted or the previous connection is still
      // in use.
      this.#opening.catch(() => undefined)
    }
    return this.#opening
  }

  /**
   * Opens a mux connection or falls back to HTTP.
   *
   * @throws HF_CALL_NOT_SENT if the origin is unreachable.
   */
  async #open(): Promise<ClientConnection | 'http'> {
    try {
      const result = await dial(this.#origin, this.#connector)
      if (result.kind === 'unreachable') {
        throw notSentError(`${this.#origin}: ${result.reason}`, undefined)
      }
      if (result.kind === 'upgraded') {
        const client = await this.#waitForSettings(result)
        if (client !== undefined) return this.#activate(client)
      }
      const isFinal = result.kind === 'rejected' && (result.status ?? 500) < 500
      this.#httpUntilMs =
        this.#clock.monotonicMs() + (isFinal ? REJECTED_RETRY_MS : UNAVAILABLE_RETRY_MS)
      return 'http'
    } finally {
      this.#opening = undefined
    }
  }

  /**
   * Resolves to the connection once the server's settings arrive, or to `undefined` if they do not.
   */
  #waitForSettings({ socket, head }: Upgraded): Promise<ClientConnection | undefined> {
    return new Promise((resolve) => {
      const onReady = (): void => {
        cancel()
        resolve(client)
      }
      const onClosing = (): void => {
        cancel()
        if (this.#client === client) this.#client = undefined
        resolve(undefined)
      }
      const transport = createSocketTransport(socket)
      const client = new ClientConnection(
        this.#origin,
        { onReady, onClosing },
        transport,
        nodeEnvironment,
      )
      const cancel = nodeEnvironment.timers.after(SETTINGS_MS_MAX, () =>
        client.connection.fail('timed out waiting for SETTINGS'),
      )
      attachSocket(socket, client.connection, {
        head,
        idleMs: IDLE_MS_MAX,
        onIdle: () => client.retireIfIdle(),
      })
    })
  }

  #activate(client: ClientConnection): ClientConnection {
    const previous = this.#client
    this.#client = client
    previous?.retire()
    if (this.#isClosed) client.retire()
    // Jitter of 20% keeps the clients of an instance from reconnecting at the same time.
    const ageMs = AGE_MS_MAX * (0.8 + 0.2 * nodeRandom.float())
    this.#retireAtMs = this.#clock.monotonicMs() + ageMs
    return client
  }

  /** Opens the next connection while the current one still carries calls. */
  #replace(): void {
    this.#retireAtMs += UNAVAILABLE_RETRY_MS
    void this.#connect()
  }
}

/** Waits for `pending` unless the call is aborted first. @throws HF_CALL_NOT_SENT */
function unlessAborted<T>(pending: Promise<T>, abort: Abort): Promise<T> {
  return new Promise((resolve, reject) => {
    const listener = {
      handleEvent: () =>
        reject(notSentError('the call was canceled before it was sent', abort.reason)),
    }
    abort.addEventListener('abort', listener, { once: true })
    pending.then(resolve, reject).finally(() => abort.removeEventListener('abort', listener))
  })
}

function notSentError(detail: string, cause: unknown): HoldfastError {
  return new HoldfastError('HF_CALL_NOT_SENT', { detail, cause })
}
