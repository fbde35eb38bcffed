/**
 * The `World` interface, through which runtime code reaches every source of nondeterminism: time,
 * timers, randomness and the network.
 *
 * Invariants:
 *   durations-use-the-monotonic-clock: `monotonicMs` never decreases, and all durations are measured with it.
 *   wall-clock-orders-nothing: `wallMs` may jump in either direction, and is never used for ordering or timing.
 *   canceled-timers-never-run: A canceled timer does not run.
 */
import type { Address, Listener, OutgoingRequest, WireHandler, WireResponse } from './network.ts'

/** A monotonic clock for measuring durations, and a wall clock for display. */
export interface Clock {
  /** Returns fractional milliseconds since an arbitrary origin. The value never decreases. */
  monotonicMs(): number
  /** Returns milliseconds since the Unix epoch according to this machine. The value may jump. */
  wallMs(): number
}

/** An object that is notified when its timer fires. */
export interface TimerCallback {
  onTime(): void
}

/** A handle to a scheduled timer. */
export interface TimerHandle {
  /** Cancels the timer. It is safe to call more than once. */
  cancel(): void
}

/** Schedules callbacks to run later. */
export interface Timers {
  /**
   * Calls `run` once after `delayMs` (at least 0). Returns a cancel function that is safe to call
   * more than once.
   */
  after(delayMs: number, run: () => void): () => void
  /**
   * Sets a timer for an absolute time on the monotonic clock. Nearly every call sets a timer, so
   * this optional fast path avoids allocating a closure and reading the clock.
   */
  at?(atMs: number, callback: TimerCallback): TimerHandle
  /** Works like `after`, but does not keep the process alive. It exists only in worlds whose timers do. */
  readonly afterUnref?: (delayMs: number, run: () => void) => () => void
  /**
   * Calls `run` after the process has handled pending I/O. It exists only in worlds where running
   * code blocks other work, as it does on an event loop.
   */
  readonly nextIteration?: (run: () => void) => void
  /** Returns how long the event loop has had nothing to do so far. It exists only with `nextIteration`. */
  readonly idleMs?: () => number
}

/**
 * A source of random values. It is cryptographically strong in production and seeded in
 * simulations.
 */
export interface Random {
  /** Returns a number in [0, 1) with 32 random bits. */
  float(): number
  /** Returns `length` (1 to 65,536) random bytes. */
  bytes(length: number): Uint8Array
  /** Returns `length` random bytes as lowercase hexadecimal. This is an optional fast path. */
  hex?(length: number): string
}

/**
 * The transport beneath all policies. It sends one request and returns one response, with no
 * retries or unbounded queues.
 */
export interface Network {
  /**
   * Sends one request and reads the whole response.
   *
   * @throws HF_CALL_NOT_SENT (effect none) if no byte of the request can have reached the callee.
   * @throws HF_CONNECTION_LOST (effect unknown) if the request may have been sent and then the
   *   connection broke, the signal aborted, or the response exceeded `responseBytesMax`.
   */
  send(origin: string, request: OutgoingRequest): Promise<WireResponse>
  /**
   * Starts serving requests on an address.
   *
   * @throws HF_PORT_IN_USE if the address is already in use.
   */
  listen(address: Address, handler: WireHandler): Promise<Listener>
  /** Performs the initialization that would otherwise delay the first HTTP request. */
  prepare?(): Promise<void>
}

/** The clock, timers, randomness and network of one process. */
export interface World {
  readonly clock: Clock
  readonly timers: Timers
  readonly random: Random
  readonly network: Network
}
