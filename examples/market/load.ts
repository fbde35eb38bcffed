/**
 * Load generator: places a bounded stream of orders over HTTP and retries each until it is
 * acknowledged.
 *
 * Retries reuse the order's idempotency key. Every fifth order is sent again after it is
 * acknowledged, to check that the market returns the same order ID.
 *
 * Invariants:
 *   order-rate-is-bounded: At most `ordersPerSecond` orders start per second, and at most 50 are in flight.
 *   one-key-per-order: All attempts of an order use the same key. An order is abandoned after 100 attempts.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import { type Basket, basket, staples } from './basket.ts'

/** An order that the market has accepted. */
export interface AcknowledgedOrder {
  readonly key: string
  readonly orderId: string
}

export interface LoadOptions {
  /** The market's public origin, such as `http://localhost:4000`. */
  readonly origin: string
  /** Returns the current token of a member of staff, who orders and restocks. */
  readonly token: () => string
  /**
   * Returns the token of a customer. If it is set, customers take turns to order, and the next
   * few meanwhile add to their carts. Otherwise the member of staff orders, without a cart.
   */
  readonly customerToken?: (customerId: string) => string
  readonly ordersPerSecond: number
  readonly ordersMax: number
  /** Stops the load. Orders in flight are abandoned. */
  readonly signal: AbortSignal
  /** Called once for each acknowledged order. */
  readonly onAcknowledged?: (order: AcknowledgedOrder) => void
}

/**
 * The totals of a run. `conflicts` lists keys that returned two different orders, and must be
 * empty.
 */
export interface LoadReport {
  readonly started: number
  readonly acknowledged: number
  /** The total number of requests, including retries. */
  readonly attempts: number
  readonly conflicts: readonly string[]
}

const PlaceResponse = z.object({ orderId: z.uuid() })

const CUSTOMERS = 40
/** A customer fills the cart this many orders before their own. */
const CART_LEAD = 10
const MAX_IN_FLIGHT = 50
const MAX_ATTEMPTS = 100
const ATTEMPT_TIMEOUT_MS = 5_000
/** The staples are restocked after this many orders. */
const ORDERS_PER_RESTOCK = 500

/** Places orders until `ordersMax` have started or the signal aborts. Never rejects. */
export async function load(options: LoadOptions): Promise<LoadReport> {
  const { ordersPerSecond, ordersMax, signal } = options
  const run = new LoadRun(options)
  const inFlight = new Set<Promise<void>>()
  let started = 0
  for (; started < ordersMax && !signal.aborted; started += 1) {
    if (inFlight.size >= MAX_IN_FLIGHT) await Promise.race(inFlight)
    const order = run.runOrder(started).finally(() => inFlight.delete(order))
    inFlight.add(order)
    await sleep(1_000 / ordersPerSecond, undefined, { signal }).catch(() => undefined)
  }
  await Promise.all(inFlight)
  return { started, ...run.report() }
}

/** The state of one call to `load`. */
class LoadRun {
  readonly #options: LoadOptions
  readonly #keyPrefix = crypto.randomUUID().slice(0, 8)
  readonly #conflicts: string[] = []
  #acknowledged = 0
  #attempts = 0

  constructor(options: LoadOptions) {
    this.#options = options
  }

  report(): Omit<LoadReport, 'started'> {
    const conflicts = this.#conflicts
    return { acknowledged: this.#acknowledged, attempts: this.#attempts, conflicts }
  }

  async runOrder(n: number): Promise<void> {
    if (n % ORDERS_PER_RESTOCK === ORDERS_PER_RESTOCK - 1) await this.#restock(n)
    const key = `${this.#keyPrefix}-${n}`
    const { customerToken, token: staffToken } = this.#options
    const tokenOf = (turn: number) => (): string =>
      customerToken?.(`customer-${turn % CUSTOMERS}`) ?? staffToken()
    if (customerToken !== undefined) {
      const turn = n + CART_LEAD
      await this.#postWithRetry('/cart/lines', key, basket(turn), tokenOf(turn))
    }
    const orderId = await this.#place(key, basket(n), tokenOf(n))
    if (orderId === undefined) return
    this.#acknowledged += 1
    this.#options.onAcknowledged?.({ key, orderId })
    if (n % 5 !== 0) return
    const replayedId = await this.#place(key, basket(n), tokenOf(n))
    if (replayedId !== undefined && replayedId !== orderId) {
      this.#conflicts.push(`key ${key} returned both ${orderId} and ${replayedId}`)
    }
  }

  async #place(key: string, contents: Basket, token: () => string): Promise<string | undefined> {
    const body = await this.#postWithRetry('/orders', key, contents, token)
    return PlaceResponse.safeParse(body).data?.orderId
  }

  async #restock(n: number): Promise<void> {
    for (const sku of staples) {
      const key = `${this.#keyPrefix}-${n}-${sku}`
      await this.#postWithRetry(`/stock/${sku}/restock`, key, { quantity: 2 * ORDERS_PER_RESTOCK })
    }
  }

  /**
   * Retries with the same key until the request succeeds, fails permanently or runs out of
   * attempts.
   */
  async #postWithRetry(
    path: string,
    key: string,
    body: object,
    token = this.#options.token,
  ): Promise<unknown> {
    const { signal } = this.#options
    for (let attempts = 1; attempts <= MAX_ATTEMPTS && !signal.aborted; attempts += 1) {
      this.#attempts += 1
      const response = await this.#post(path, key, body, token)
      if (response?.ok === true) return response.body
      if (response?.isFinal === true) return undefined
      const delayMs = Math.random() * Math.min(2_000, 100 * 2 ** attempts)
      await sleep(delayMs, undefined, { signal }).catch(() => undefined)
    }
    return undefined
  }

  /** Makes one attempt. Returns `undefined` if there was no response, so the outcome is unknown. */
  async #post(
    path: string,
    key: string,
    body: object,
    token: () => string,
  ): Promise<AttemptResult | undefined> {
    const { origin, signal } = this.#options
    try {
      const response = await fetch(new URL(path, origin), {
        method: 'POST',
        headers: {
          authorization: `Bearer ${token()}`,
          'content-type': 'application/json',
          'idempotency-key': key,
        },
        body: JSON.stringify(body),
        signal: AbortSignal.any([signal, AbortSignal.timeout(ATTEMPT_TIMEOUT_MS)]),
      })
      const { ok, status } = response
      const isFinal = status >= 400 && status < 500 && status !== 409 && status !== 429
      return { ok, isFinal, body: await response.json() }
    } catch {
      // Connection errors and timeouts are treated alike: the idempotency key makes a retry safe.
      return undefined
    }
  }
}

interface AttemptResult {
  readonly ok: boolean
  /** Whether the response is an error that a retry cannot fix. */
  readonly isFinal: boolean
  readonly body: unknown
}
