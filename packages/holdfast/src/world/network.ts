/**
 * What crosses the network, independent of who carries it: node:http, a `fetch` handler, or the
 * simulated network. Header names are lower case; bodies are bytes; nothing is shared by reference.
 */

/** A place to listen. `port` 0 lets the system choose. */
export interface Address {
  readonly host: string
  readonly port: number
  /** True where strangers connect: they get no sessions, past which a proxy in front sees nothing. */
  readonly isPublic?: boolean
}

/** One request as the caller hands it to the network. */
export interface OutgoingRequest {
  readonly method: string
  /** Path with query, beginning with `/`. */
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  /**
   * The `holdfast-*` headers that an external service does not receive. A network must not transmit them.
   * The simulator reads them to check deadlines and retry budgets.
   */
  readonly withheldHeaders?: Readonly<Record<string, string>> | undefined
  readonly body: Uint8Array | undefined
  /** Aborts the exchange; the network then rejects at once and releases the connection. */
  readonly signal: AbortSignal
  /** The same for a network that listens once and asks no more: no signal is made. @defaultValue the signal */
  readonly abort?: Abort | undefined
  /** Answers over this many bytes are refused. */
  readonly answerBytesMax: number
  /** What may carry it; a network that has no sessions, or meets somebody who has none, uses HTTP. @defaultValue 'http' */
  readonly transport?: Transport | undefined
}

/** What a network needs of a signal. */
export interface Abort {
  readonly aborted: boolean
  readonly reason: unknown
  addEventListener(type: 'abort', listener: AbortListener, options: { readonly once: true }): void
  removeEventListener(type: 'abort', listener: AbortListener): void
}

/** Whoever is told of an abort. An object, because a function would be made for each request. */
export interface AbortListener {
  handleEvent(): void
}

/** `'mux'` multiplexes many requests over one connection. Both transports have the same semantics. */
export type Transport = 'http' | 'mux'

/** One request as the callee receives it. The body is read on demand, so that refusing is cheap. */
export interface IncomingRequest {
  readonly method: string
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  /**
   * The body: now if it lies at hand, or later.
   *
   * @throws HF_BODY_TOO_LARGE once more than `bytesMax` bytes arrived; the rest is not read.
   */
  readonly readBody: (bytesMax: number) => Uint8Array | Promise<Uint8Array>
  /** Aborts when the caller went away. */
  readonly signal: AbortSignal
  /** The same for who listens once: no signal is made. @defaultValue the signal */
  readonly abort?: Abort | undefined
  /**
   * Who calls, where the transport has proved it, as by the name in a client's certificate: it wins over what the
   * headers say. @defaultValue nobody has proved anything
   */
  readonly caller?: string
  /** The IP address of the connection's peer. @defaultValue unknown: all such clients share one rate limit */
  readonly remoteAddress?: string | undefined
}

/** One answer. */
export interface WireResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
}

/** A service seen from the network. Must not reject: a failure is an answer, too. */
export type WireHandler = (request: IncomingRequest) => Promise<WireResponse>

/** An open port. */
export interface Listener {
  /** `http://host:port`, with the port that was really taken. */
  readonly origin: string
  /**
   * Stops accepting, ends idle connections, and resolves when the open exchanges have ended. Whoever neither
   * finishes nor leaves is waited for no longer than a bound.
   */
  close(): Promise<void>
}
