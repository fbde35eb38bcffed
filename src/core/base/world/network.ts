/**
 * Request, response and listener types shared by all networks: `node:http`, `fetch` handlers and
 * the simulator.
 *
 * Header names are lowercase, bodies are bytes, and nothing is shared by reference between sender
 * and receiver.
 */

/** An address to listen on. Port 0 lets the operating system choose a port. */
export interface Address {
  readonly host: string
  readonly port: number
  /**
   * True for a port that external clients use. At its connection limit, it evicts a connection
   * instead of rejecting the new one.
   */
  readonly isPublic?: boolean
}

/** A request that a caller passes to the network. */
export interface OutgoingRequest {
  readonly method: string
  /** The path and query string, starting with `/`. */
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  /**
   * The `holdfast-*` headers that an external service does not receive, and `idempotency-key` if the
   * key is sent in another header. A network must not transmit them.
   * The simulator reads them to check deadlines and retry budgets.
   */
  readonly withheldHeaders?: Readonly<Record<string, string>> | undefined
  /**
   * Set for a request to an external service. It goes through the process's proxy, and opening its
   * connection may take as long as the edge's deadline, which is `deadlineMs`.
   */
  readonly external?: { readonly deadlineMs: number } | undefined
  /** The workflow step that sends the request. It is not transmitted. The simulator reads it. */
  readonly workflowAttempt?: WorkflowAttempt | undefined
  readonly body: Uint8Array | undefined
  /** Aborts the request. The network then rejects immediately and releases the connection. */
  readonly signal: AbortSignal
  /**
   * A cheaper alternative to `signal` that avoids creating an `AbortSignal` for one listener.
   * @defaultValue `signal`
   */
  readonly abort?: Abort | undefined
  /** Larger responses are rejected. */
  readonly responseBytesMax: number
  /**
   * The service of this system that must receive the request. A network with mutual TLS verifies
   * that the server has this identity.
   *
   * @defaultValue none: the server is external, and is not sent a client certificate
   */
  readonly callee?: string | undefined
}

/** The subset of `AbortSignal` that a network needs. */
export interface Abort {
  readonly aborted: boolean
  readonly reason: unknown
  addEventListener(type: 'abort', listener: AbortListener, options: { readonly once: true }): void
  removeEventListener(type: 'abort', listener: AbortListener): void
}

/** Receives an abort event. It is an object so that no closure is allocated per request. */
export interface AbortListener {
  handleEvent(): void
}

/**
 * A request as the callee receives it. The body is read on demand, so that rejecting a request is
 * cheap.
 */
export interface IncomingRequest {
  readonly method: string
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  /**
   * Returns the body, synchronously if it is already buffered.
   *
   * @throws HF_BODY_TOO_LARGE once more than `bytesMax` bytes have arrived. The rest is not read.
   */
  readonly readBody: (bytesMax: number) => Uint8Array | Promise<Uint8Array>
  /**
   * Returns the body as it arrives, in place of `readBody`.
   * @defaultValue the transport has only whole bodies
   */
  readonly streamBody?: (() => AsyncIterable<Uint8Array>) | undefined
  /** The version of HTTP, such as `'1.1'`, if it is known. */
  readonly httpVersion?: string | undefined
  /** Aborts when the caller disconnects or cancels the request. */
  readonly signal: AbortSignal
  /**
   * A cheaper alternative to `signal` that avoids creating an `AbortSignal` for one listener.
   * @defaultValue `signal`
   */
  readonly abort?: Abort | undefined
  /**
   * The caller's identity if the transport authenticated it, for example from a client certificate.
   * It takes precedence over the headers.
   */
  readonly caller?: string | undefined
  /**
   * The IP address of the connection's peer.
   *
   * @defaultValue unknown: all such clients share one rate limit
   */
  readonly remoteAddress?: string | undefined
  /**
   * The user that the surrounding application has authenticated, as JSON. Only code in this process
   * sets it, never a transport.
   */
  readonly applicationUser?: string | undefined
}

/** The body of a download or an event stream. A transport must read it to its end, or cancel it. */
export interface ResponseStream {
  /** Returns the next chunk, or `undefined` at the end. If it rejects, cut the connection. */
  read(): Promise<Uint8Array | undefined>
  /** Releases the source of the body. It is safe to call at any time. */
  cancel(): void
  /** Set by the transport. It is called to cut the connection while no `read` is pending. */
  onCut: (() => void) | undefined
}

/** A response. Only that of a declared route can have a `stream`, and its `body` is then empty. */
export interface WireResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  /** The values of `Set-Cookie`, which is the only header that cannot be joined with commas. */
  readonly cookies?: readonly string[] | undefined
  readonly body: Uint8Array
  readonly stream?: ResponseStream | undefined
}

/** Handles the requests to a service. It must report failures as responses and never reject. */
export type WireHandler = (request: IncomingRequest) => Promise<WireResponse>

/** An open port. */
export interface Listener {
  /** The origin as `http://host:port`, with the port that was actually bound. */
  readonly origin: string
  /**
   * Stops accepting connections, closes idle ones, and resolves when the requests in flight have
   * ended. The wait for clients that neither finish nor disconnect is bounded.
   */
  close(): Promise<void>
}

/** One attempt of a workflow's step or of its compensation. */
export interface WorkflowAttempt {
  readonly workflow: string
  readonly id: string
  /** How often the run has called `again`. */
  readonly cycle: number
  readonly step: string
  /** False if the step's own function sends the request. */
  readonly isCall: boolean
  readonly isCompensation: boolean
}
