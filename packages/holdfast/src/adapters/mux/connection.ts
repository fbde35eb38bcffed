/**
 * The part of a mux connection that the client and server share: framing, keepalive, protocol
 * errors and shutdown.
 *
 * Stream handling differs by side and lives in `client-connection.ts` and `server-connection.ts`.
 * This module performs no I/O itself. Bytes arrive through `receive` and leave through a
 * `Transport`, and the clock is injected.
 *
 * A dead peer is indistinguishable from a quiet one. A side that is waiting and receives nothing
 * therefore sends a PING, and closes the connection if it still receives nothing.
 *
 * Invariants:
 *   L1. While the connection is busy, a silent peer is disconnected within `SILENCE_MS_MAX +
 *       PONG_MS_MAX` plus one check interval.
 *   L2. A protocol error is reported to the peer before the connection closes, and
 *       `ConnectionHandler.onClose` runs once.
 *   L3. No timer runs while the connection is idle.
 */
import type { Clock, Timers } from '../../base/world/index.ts'
import { SendWindow } from './send-window.ts'
import {
  frame,
  goawayCode,
  throwProtocolError,
  ProtocolError,
  type Settings,
  SETTINGS_BYTES,
} from './frame.ts'
import { type Frame, FrameReader } from './frame-reader.ts'
import { FrameWriter } from './frame-writer.ts'
import { ReceiveWindow } from './receive-window.ts'

/** The byte transport underneath a mux connection. */
export interface Transport {
  /** A result of `false` means that the caller must wait for `onDrain`. */
  write(bytes: Buffer): boolean
  /** Closes the transport after all written bytes have been sent. */
  end(): void
  /** Closes the transport immediately. */
  destroy(): void
  pause(): void
  resume(): void
  /** Sets whether the transport keeps the process alive. */
  setReferenced(isReferenced: boolean): void
}

/** The clock and scheduling functions that a mux connection uses. */
export interface Environment {
  readonly clock: Clock
  readonly timers: Timers
  /** Runs a callback at the end of the current event-loop iteration. */
  readonly atEndOfTick: (run: () => void) => void
  /**
   * Runs a callback after pending promise reactions have run, possibly within the current
   * iteration.
   */
  readonly afterPromises: (run: () => void) => void
}

/** The client-specific or server-specific logic on top of a `Connection`. */
export interface ConnectionHandler {
  /** Handles a stream-level frame. @throws ProtocolError */
  onFrame(frame: Frame): void
  /** Called when the peer's SETTINGS frame arrives. */
  onSettings(settings: Settings): void
  /** Called on GOAWAY. The peer will not process any stream after `lastStream`. */
  onGoaway(lastStream: number, reason: string): void
  /** Returns true while any stream is in flight. */
  isBusy(): boolean
  /** Called after buffered frames were passed to the transport, as far as backpressure allows. */
  onFlush(): void
  /** Called when the connection has closed, with a human-readable reason. */
  onClose(reason: string): void
}

/** How long the peer may be silent before it is pinged. */
const SILENCE_MS_MAX = 10_000
/** How long the peer may be silent after a PING before the connection is closed. */
const PONG_MS_MAX = 5_000
/** How long a single frame may take to arrive. This protects against deliberately slow senders. */
const FRAME_MS_MAX = 30_000
/** How often the timeouts above are checked. */
const CHECK_INTERVAL_MS = 1_000
/**
 * The high-water mark of the write buffer. Above it, no body data is sent and no new work starts.
 */
export const BUFFERED_BYTES_MAX = 1_048_576
/** A write buffer of this size means that the peer is not reading at all. */
const UNREAD_BYTES_MAX = 16 * BUFFERED_BYTES_MAX

/**
 * The number of frames to process before flushing their output. If a large chunk were processed in
 * one pass, all its responses would leave together, and each side would sit idle while the other
 * computes. With a smaller batch, each write would wake the peer for too little work.
 */
const FRAMES_PER_BATCH = 16

/** One mux connection, on either the client or the server side. */
export class Connection {
  readonly writer: FrameWriter
  readonly sendWindow: SendWindow
  readonly receiveWindow: ReceiveWindow
  readonly #transport: Transport
  readonly #handler: ConnectionHandler
  readonly #environment: Environment
  readonly #reader = new FrameReader((each) => this.#onFrame(each))
  #hasSettings = false
  #isClosed = false
  #isReferenced = true
  /** The number of chunks received. */
  #receiveCount = 0
  #lastReceivedMs: number
  #pingSentMs: number | undefined
  #frameStartedMs: number | undefined
  #cancelCheck: (() => void) | undefined
  /** The part of the most recent chunk that has not been parsed yet. */
  #unread: Buffer | undefined

  constructor(
    localSettings: Settings,
    handler: ConnectionHandler,
    transport: Transport,
    environment: Environment,
  ) {
    this.#transport = transport
    this.#handler = handler
    this.#environment = environment
    this.#lastReceivedMs = environment.clock.monotonicMs()
    const atEndOfTick = (run: () => void): void =>
      environment.atEndOfTick(() => {
        run()
        this.sendWindow.pump()
        if (!this.#isClosed) this.#handler.onFlush()
      })
    this.writer = new FrameWriter((bytes) => transport.write(bytes), atEndOfTick)
    this.sendWindow = new SendWindow(this.writer, BUFFERED_BYTES_MAX)
    this.receiveWindow = new ReceiveWindow(localSettings.connectionWindow, (bytes) =>
      this.sendWindowUpdate(0, bytes),
    )
    const at = this.writer.begin(frame.settings, 0, SETTINGS_BYTES)
    this.writer.slab.writeUInt32BE(localSettings.streamsMax, at)
    this.writer.slab.writeUInt32BE(localSettings.streamWindow, at + 4)
    this.writer.slab.writeUInt32BE(localSettings.connectionWindow, at + 8)
  }

  /** True once the connection has closed. */
  get isClosed(): boolean {
    return this.#isClosed
  }

  /** A counter that increases whenever bytes arrive. */
  get receiveCount(): number {
    return this.#receiveCount
  }

  /** Processes bytes received from the transport. */
  receive(chunk: Buffer): void {
    if (this.#isClosed) return
    this.#receiveCount += 1
    this.#lastReceivedMs = this.#environment.clock.monotonicMs()
    this.#pingSentMs = undefined
    this.#readBatch(Infinity)
    this.#unread = chunk
    this.#readBatch(FRAMES_PER_BATCH)
  }

  /**
   * Parses up to `framesMax` frames and schedules the rest to run after pending promise reactions.
   */
  #readBatch(framesMax: number): void {
    const chunk = this.#unread
    if (chunk === undefined || this.#isClosed) return
    this.#unread = undefined
    try {
      const at = this.#reader.read(chunk, framesMax)
      if (at < chunk.length) this.#unread = chunk.subarray(at)
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      this.fail(error.message)
      return
    }
    this.#frameStartedMs = this.#reader.isWithinFrame
      ? (this.#frameStartedMs ?? this.#lastReceivedMs)
      : undefined
    this.updateKeepalive()
    if (this.#unread !== undefined) this.#environment.afterPromises(this.#readNextBatch)
  }

  /** Flushes the output of the previous batch first, so that the peer can work in parallel. */
  readonly #readNextBatch = (): void => {
    this.writer.flush()
    this.#readBatch(FRAMES_PER_BATCH)
  }

  /** Resumes writing after backpressure ends. */
  onDrain(): void {
    if (this.#isClosed) return
    this.writer.onDrain()
    this.sendWindow.pump()
    this.#handler.onFlush()
  }

  /** Handles the loss of the transport. */
  onDisconnect(reason: string): void {
    this.#readBatch(Infinity)
    if (this.#isClosed) return
    this.#finish(reason)
    this.#transport.destroy()
  }

  /** Closes the connection because of a protocol error and reports the reason to the peer. */
  fail(reason: string): void {
    if (this.#isClosed) return
    this.#finish(reason)
    this.sendGoaway({ lastStream: 0, code: goawayCode.protocolError, reason })
    this.writer.flush()
    this.#transport.end()
  }

  /** Closes the connection after all written bytes have been sent. */
  close(reason: string): void {
    if (this.#isClosed) return
    this.#finish(reason)
    this.writer.flush()
    this.#transport.end()
  }

  #finish(reason: string): void {
    this.#isClosed = true
    this.#reader.stop()
    this.#cancelCheck?.()
    this.#handler.onClose(reason)
  }

  /** Sends GOAWAY, which announces that no stream after `lastStream` will be processed. */
  sendGoaway(goaway: {
    readonly lastStream: number
    readonly code: number
    readonly reason: string
  }): void {
    const text = Buffer.from(goaway.reason.slice(0, 200), 'utf8')
    const at = this.writer.begin(frame.goaway, 0, 5 + text.length)
    this.writer.slab.writeUInt32BE(goaway.lastStream, at)
    this.writer.slab[at + 4] = goaway.code
    this.writer.slab.set(text, at + 5)
  }

  /** Sends RST_STREAM. */
  resetStream(stream: number, reason: number): void {
    this.writer.slab[this.writer.begin(frame.rstStream, stream, 1)] = reason
  }

  /** Sends WINDOW_UPDATE for a stream, or for the connection if `stream` is 0. */
  sendWindowUpdate(stream: number, bytes: number): void {
    const at = this.writer.begin(frame.windowUpdate, stream, 4)
    this.writer.slab.writeUInt32BE(bytes, at)
  }

  /** Sends a PING unless one is outstanding. The connection closes if the peer stays silent. */
  ping(): void {
    if (this.#pingSentMs !== undefined || this.#isClosed) return
    this.#pingSentMs = this.#environment.clock.monotonicMs()
    this.writer.begin(frame.ping, 0, 0)
    this.updateKeepalive()
  }

  /**
   * Updates the keepalive timer and the process reference. Call this whenever the connection
   * becomes busy or idle.
   */
  updateKeepalive(): void {
    const isBusy = this.#isBusy()
    if (isBusy !== this.#isReferenced) {
      this.#isReferenced = isBusy
      this.#transport.setReferenced(isBusy)
    }
    if (!isBusy || this.#cancelCheck !== undefined || this.#isClosed) return
    // The connection was idle until now, so earlier silence does not count.
    this.#lastReceivedMs = Math.max(this.#lastReceivedMs, this.#environment.clock.monotonicMs())
    this.#cancelCheck = this.#environment.timers.after(CHECK_INTERVAL_MS, () =>
      this.#checkTimeouts(),
    )
  }

  #isBusy(): boolean {
    return (
      this.#handler.isBusy() || this.#pingSentMs !== undefined || this.#frameStartedMs !== undefined
    )
  }

  #checkTimeouts(): void {
    this.#cancelCheck = undefined
    if (!this.#isBusy()) return
    const nowMs = this.#environment.clock.monotonicMs()
    if (this.#pingSentMs !== undefined && nowMs - this.#pingSentMs >= PONG_MS_MAX) {
      return this.onDisconnect(`no data received for ${PONG_MS_MAX} ms after a ping`)
    }
    if (this.#frameStartedMs !== undefined && nowMs - this.#frameStartedMs >= FRAME_MS_MAX) {
      return this.fail(`a frame took longer than ${FRAME_MS_MAX} ms to arrive`)
    }
    this.#cancelCheck = this.#environment.timers.after(CHECK_INTERVAL_MS, () =>
      this.#checkTimeouts(),
    )
    if (nowMs - this.#lastReceivedMs >= SILENCE_MS_MAX) this.ping()
  }

  #onFrame(incoming: Frame): void {
    const { type, stream, bytes, from, to } = incoming
    if (!this.#hasSettings && type !== frame.settings)
      throwProtocolError('the first frame must be SETTINGS')
    switch (type) {
      case frame.padding:
      case frame.pong:
        return
      case frame.settings:
        return this.#onSettings(incoming)
      case frame.windowUpdate:
        if (to - from !== 4)
          throwProtocolError(`WINDOW_UPDATE frame has ${to - from} bytes, expected 4`)
        return this.sendWindow.addCredit(stream, bytes.readUInt32BE(from))
      case frame.ping:
        this.writer.begin(frame.pong, 0, 0)
        if (this.writer.bufferedBytes > UNREAD_BYTES_MAX)
          throwProtocolError('the peer sends pings but does not read')
        return
      case frame.goaway:
        if (to - from < 5)
          throwProtocolError(`GOAWAY frame has ${to - from} bytes, expected at least 5`)
        return this.#handler.onGoaway(
          bytes.readUInt32BE(from),
          bytes.toString('utf8', from + 5, to),
        )
      default:
        this.#handler.onFrame(incoming)
    }
  }

  #onSettings({ bytes, from, to }: Frame): void {
    if (this.#hasSettings) throwProtocolError('received SETTINGS twice')
    if (to - from < SETTINGS_BYTES)
      throwProtocolError(`SETTINGS frame has ${to - from} bytes, expected at least 12`)
    const settings = {
      streamsMax: bytes.readUInt32BE(from),
      streamWindow: bytes.readUInt32BE(from + 4),
      connectionWindow: bytes.readUInt32BE(from + 8),
    }
    for (const value of Object.values(settings)) {
      if (value < 1 || value > 2 ** 31 - 1)
        throwProtocolError(`invalid SETTINGS value ${value}, expected 1 to 2^31 - 1`)
    }
    this.#hasSettings = true
    this.sendWindow.initialize(settings.streamWindow, settings.connectionWindow)
    this.#handler.onSettings(settings)
  }
}
