/**
 * The market's payment provider as a program of its own, for tests that kill or partition real
 * processes and then audit its log. Everything else uses the stub in `examples/market/provider`.
 *
 * `POST /charges` authorizes a charge, which puts a hold on the card. Requests with the same
 * `Idempotency-Key` create one charge, and every request without a key creates a new one.
 * `POST /charges/:id/capture` then takes the money, or `POST /charges/:id/void` removes the hold.
 * `GET /statement?after=n` lists the captures in order. `GET /charges` lists all charges, so that
 * double charges and forgotten holds are visible.
 *
 * Invariants:
 *   charge-is-logged-before-response: A charge is logged before the response is sent, so a crash loses no charge that a
 *     caller has seen.
 *   one-charge-per-key: A key has at most one charge. Reusing it with a different amount is rejected.
 *   status-500-charged-nothing: A request that fails with 500 charged nothing. A request without a response may have
 *     charged.
 *   authorization-settles-once: An authorized charge is captured or voided at most once, and never both.
 *
 * This module does not use Holdfast, so the audit does not depend on the code that it judges.
 */

import type { ChargeLog, Charge } from './charge-log.ts'

/** The provider's latency and failure rates. Rates are between 0 and 1. */
export interface ProviderBehavior {
  readonly latencyMsMin: number
  readonly latencyMsMax: number
  /** The fraction of requests that fail with 500 before charging. */
  readonly failureRate: number
  /** The fraction of requests whose response is lost after charging. */
  readonly lossRate: number
  /** The fraction of requests that are rejected with 503 and `Retry-After: 1`. @defaultValue 0 */
  readonly busyRate?: number
  /** Charges over this amount are declined. */
  readonly centsMax: number
}

/** The same rates as those of the market's stub. */
export const defaultBehavior: ProviderBehavior = {
  latencyMsMin: 50,
  latencyMsMax: 300,
  failureRate: 0.05,
  lossRate: 0.05,
  centsMax: 50_000,
}

/** Like a test card of a real provider: this amount is authorized, but its capture is declined. */
const UNCAPTURABLE_CENTS = 520
const STATEMENT_LINES_MAX = 500

/** Returned in place of a response that the server must drop. */
export const LOST = 'lost'

/** Creates the provider's fetch handler, which records charges in `log`. */
export function createProvider(
  log: ChargeLog,
  behavior: ProviderBehavior = defaultBehavior,
): (request: Request) => Promise<Response | typeof LOST> {
  return async (request) => {
    const url = new URL(request.url)
    const route = `${request.method} ${url.pathname}`
    if (route === 'GET /charges') return Response.json({ charges: log.list() })
    if (route === 'GET /statement') return statement(log, Number(url.searchParams.get('after')))

    const [, chargeId, action] = /^POST \/charges\/([\w-]+)\/(capture|void)$/.exec(route) ?? []
    if (chargeId !== undefined) {
      const status = action === 'capture' ? 'captured' : 'voided'
      return unreliably(behavior, () => finishCharge(log, chargeId, status))
    }
    if (route !== 'POST /charges') return problem(404, { title: 'no such route' })

    const amount = parseAmount(await request.text())
    if (amount === undefined) return problem(400, { title: 'send {"orderId":"…","cents":1}' })
    const key = readIdempotencyKey(request) ?? crypto.randomUUID()
    return unreliably(behavior, () => authorizeOnce(log, key, amount, behavior.centsMax))
  }
}

/** Runs `execute` after a delay. Sometimes fails before it, or loses its response. */
async function unreliably(
  behavior: ProviderBehavior,
  execute: () => Response,
): Promise<Response | typeof LOST> {
  const { latencyMsMin, latencyMsMax, failureRate, lossRate, busyRate = 0 } = behavior
  await sleep(latencyMsMin + Math.random() * (latencyMsMax - latencyMsMin))
  const roll = Math.random()
  if (roll < failureRate) return problem(500, { title: 'internal error; nothing was charged' })
  if (roll > 1 - busyRate) return busyResponse()
  const response = execute()
  return roll < failureRate + lossRate ? LOST : response
}

interface Amount {
  readonly orderId: string
  readonly cents: number
}

/**
 * Creates or replays a charge. This is synchronous, so two requests with the same key cannot both
 * charge.
 */
function authorizeOnce(log: ChargeLog, key: string, amount: Amount, centsMax: number): Response {
  const existing = log.find(key)
  const result = existing ?? createCharge(amount, centsMax)
  log.write(existing === undefined ? { key, charge: result } : { key })
  if (result.orderId !== amount.orderId || result.cents !== amount.cents) {
    return problem(409, { title: 'the idempotency key was used for a different charge' })
  }
  if (result.status !== 'declined') return Response.json({ chargeId: result.chargeId })
  return declined(`${result.cents} cents are over the limit of ${centsMax}`)
}

/** Captures or voids a charge. Repeating the request has no further effect. */
function finishCharge(log: ChargeLog, chargeId: string, status: 'captured' | 'voided'): Response {
  const key = log.keyOf(chargeId) ?? ''
  const charge = log.find(key)
  if (charge === undefined) return problem(404, { title: 'no such charge' })
  if (charge.status === status) return Response.json({ chargeId })
  if (charge.status !== 'authorized') return declined(`the charge is ${charge.status}`)
  if (status === 'captured' && charge.cents === UNCAPTURABLE_CENTS) {
    return declined('the card was blocked after the authorization')
  }
  log.write({ key, charge: { ...charge, status } })
  return Response.json({ chargeId })
}

function statement(log: ChargeLog, after: number): Response {
  if (!Number.isSafeInteger(after) || after < 0) return problem(400, { title: 'send ?after=0' })
  const lines = log.captured().slice(after, after + STATEMENT_LINES_MAX)
  return Response.json({ lines, next: after + lines.length })
}

function declined(reason: string): Response {
  return problem(402, { title: 'declined', code: 'card_declined', reason })
}

function createCharge({ orderId, cents }: Amount, centsMax: number): Charge {
  const status = cents > centsMax ? 'declined' : 'authorized'
  return { chargeId: `ch_${crypto.randomUUID()}`, orderId, cents, status }
}

/**
 * Reads the idempotency key. The IETF draft requires a quoted string, but most clients omit the
 * quotes.
 */
function readIdempotencyKey(request: Request): string | undefined {
  const header = request.headers.get('idempotency-key')?.replaceAll(/^"|"$/g, '')
  return header === '' ? undefined : header
}

function parseAmount(body: string): Amount | undefined {
  const { orderId, cents } = parseJsonObject(body)
  if (typeof orderId !== 'string' || typeof cents !== 'number') return undefined
  return Number.isSafeInteger(cents) && cents > 0 ? { orderId, cents } : undefined
}

function parseJsonObject(body: string): { readonly orderId?: unknown; readonly cents?: unknown } {
  try {
    const value: unknown = JSON.parse(body)
    return typeof value === 'object' && value !== null ? value : {}
  } catch {
    // Invalid JSON contains no amount, so the request is rejected with 400.
    return {}
  }
}

function busyResponse(): Response {
  const response = problem(503, { title: 'the provider is overloaded; nothing was charged' })
  response.headers.set('retry-after', '1')
  return response
}

function problem(status: number, fields: Readonly<Record<string, unknown>>): Response {
  return new Response(JSON.stringify({ status, ...fields }), {
    status,
    headers: { 'content-type': 'application/problem+json' },
  })
}

async function sleep(delayMs: number): Promise<void> {
  await new Promise((resolve) => {
    setTimeout(resolve, delayMs)
  })
}
