/**
 * A world for tests, with a manual clock and timers, seeded random numbers, and an in-memory
 * network.
 *
 * Invariants:
 *   time-passes-only-on-request: Time passes only in `advance` and `run`, which move the clock from one timer to the
 *     next.
 *   manual-randomness-is-seeded: The same seed and the same calls produce the same random numbers.
 *   network-data-is-copied: Data that crosses the network is copied.
 */
import { setImmediate } from 'node:timers/promises'
import { HoldfastError } from '../../src/core/base/errors/error.ts'
import type {
  Address,
  Listener,
  OutgoingRequest,
  WireHandler,
  WireResponse,
} from '../../src/core/base/world/network.ts'
import type { Clock, Network, Random, Timers, World } from '../../src/core/base/world/world.ts'

interface Timer {
  readonly atMs: number
  readonly run: () => void
}

/** A world that the test controls. */
export class ManualWorld implements World {
  readonly clock: Clock
  readonly timers: Timers
  readonly random: Random
  readonly network: ManualNetwork = new ManualNetwork()
  readonly #timers = new Set<Timer>()
  #nowMs = 0
  #state: number

  constructor({ seed = 1 }: { readonly seed?: number } = {}) {
    this.#state = seed
    this.clock = {
      monotonicMs: () => this.#nowMs,
      wallMs: () => 1_700_000_000_000 + this.#nowMs,
    }
    this.timers = { after: (delayMs, run) => this.#after(delayMs, run) }
    this.random = {
      float: () => this.#nextRandom() / 2 ** 32,
      bytes: (length) => Uint8Array.from({ length }, () => this.#nextRandom() & 0xff),
    }
  }

  /** The number of timers that have neither fired nor been canceled. */
  get timersPending(): number {
    return this.#timers.size
  }

  /**
   * Advances the clock by `ms`. The work that each timer triggers settles before the next timer
   * fires.
   */
  async advance(ms: number): Promise<void> {
    const untilMs = this.#nowMs + ms
    await settle()
    for (let due = this.#next(); due !== undefined && due.atMs <= untilMs; due = this.#next()) {
      this.#fire(due)
      await settle()
    }
    this.#nowMs = untilMs
  }

  /** Fires timers in order until `work` settles, and returns its result. */
  async run<T>(work: Promise<T>): Promise<T> {
    const progress = { isDone: false }
    const markDone = (): void => {
      progress.isDone = true
    }
    work.then(markDone, markDone)
    await settle()
    while (!progress.isDone) {
      const due = this.#next()
      if (due === undefined) throw new Error('the work is still pending, but no timers remain')
      this.#fire(due)
      await settle()
    }
    return work
  }

  #after(delayMs: number, run: () => void): () => void {
    const timer = { atMs: this.#nowMs + Math.max(0, delayMs), run }
    this.#timers.add(timer)
    return () => this.#timers.delete(timer)
  }

  #next(): Timer | undefined {
    // Timers with the same due time fire in creation order, which the set preserves.
    let next: Timer | undefined
    for (const timer of this.#timers) {
      if (next === undefined || timer.atMs < next.atMs) next = timer
    }
    return next
  }

  #fire(timer: Timer): void {
    this.#timers.delete(timer)
    this.#nowMs = Math.max(this.#nowMs, timer.atMs)
    timer.run()
  }

  /** Returns the next value of mulberry32, a seeded generator with 32 bits of state. */
  #nextRandom(): number {
    this.#state = (this.#state + 0x6d2b79f5) >>> 0
    let mixed = this.#state
    mixed = Math.imul(mixed ^ (mixed >>> 15), mixed | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return (mixed ^ (mixed >>> 14)) >>> 0
  }
}

/** Runs all pending work that does not wait for a timer. */
export async function settle(): Promise<void> {
  for (let iteration = 0; iteration < 3; iteration += 1) {
    await setImmediate()
  }
}

/** A recorded request. */
export type SentRequest = Omit<OutgoingRequest, 'signal'> & { readonly origin: string }

/**
 * An in-memory network that routes requests to handlers by origin. If a handler throws, `send`
 * throws the same error.
 */
export class ManualNetwork implements Network {
  /** Every request that was sent, in order. */
  readonly sent: SentRequest[] = []
  readonly #handlers = new Map<string, WireHandler>()
  #portNext = 1_024

  async send(origin: string, request: OutgoingRequest): Promise<WireResponse> {
    const { signal, ...sent } = request
    this.sent.push({ ...sent, origin })
    const handler = this.#handlers.get(origin)
    if (handler === undefined || signal.aborted) {
      throw new HoldfastError('HF_CALL_NOT_SENT', { detail: `no server is listening at ${origin}` })
    }
    const response = await Promise.race([
      rejectOnAbort(signal),
      handler(toIncomingRequest(request)),
    ])
    if (response.body.length <= request.responseBytesMax) {
      return { ...response, body: Uint8Array.from(response.body) }
    }
    throw new HoldfastError('HF_CONNECTION_LOST', {
      detail: `over ${request.responseBytesMax} bytes`,
    })
  }

  async listen({ host, port }: Address, handler: WireHandler): Promise<Listener> {
    const boundPort = port === 0 ? (this.#portNext += 1) : port
    const origin = `http://${host}:${boundPort}`
    if (this.#handlers.has(origin)) {
      throw new HoldfastError('HF_PORT_IN_USE', { detail: `port ${boundPort} of ${host} is taken` })
    }
    let inFlight = 0
    let onIdle: (() => void) | undefined
    this.#handlers.set(origin, async (request) => {
      inFlight += 1
      try {
        return await handler(request)
      } finally {
        inFlight -= 1
        if (inFlight === 0) onIdle?.()
      }
    })
    const close = async (): Promise<void> => {
      this.#handlers.delete(origin)
      if (inFlight === 0) return
      await new Promise<void>((resolve) => {
        onIdle = resolve
      })
    }
    return { origin, close }
  }
}

/** Converts an outgoing request to the form that a handler receives. */
function toIncomingRequest({
  method,
  path,
  headers,
  body,
  signal,
}: OutgoingRequest): Parameters<WireHandler>[0] {
  const bytes = Uint8Array.from(body ?? [])
  return {
    method,
    path,
    headers: { ...headers },
    readBody: async (bytesMax) => {
      if (bytes.length <= bytesMax) return bytes
      throw new HoldfastError('HF_BODY_TOO_LARGE', {
        detail: `${bytes.length} bytes, the limit is ${bytesMax}`,
      })
    },
    signal,
  }
}

function rejectOnAbort(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    const onAbort = (): void =>
      reject(
        new HoldfastError('HF_CONNECTION_LOST', {
          detail: 'the caller gave up',
          cause: signal.reason,
        }),
      )
    signal.addEventListener('abort', onAbort, { once: true })
  })
}
