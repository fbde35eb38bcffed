/**
 * Counts all traffic by edge. Traces are sampled, so rates and error ratios cannot come from them.
 *
 * The series are named `orders>payments.charge` for a call, `orders>inventory:placed` for an event,
 * `public>orders.place` for a public route, and `orders` for all requests that a service serves.
 */
import { ANONYMOUS } from '../rpc/index.ts'
import type { TelemetryEvent } from '../telemetry/index.ts'

/**
 * The counters of one series: `count`, `errors`, `unknown`, `retries`, `dead`, `code:<error code>`,
 * and `ms:<n>` for durations of at most `DURATION_BUCKET_RATIO ** n` ms. A missing counter is 0.
 */
export type Tally = Record<string, number>

/** The ratio between the upper bounds of adjacent duration buckets. */
export const DURATION_BUCKET_RATIO = 1.15

const LOG_RATIO = Math.log(DURATION_BUCKET_RATIO)

/** Counts an event in the series that `tallyOf` returns. */
export function countEvent(event: TelemetryEvent, tallyOf: (series: string) => Tally): void {
  if (event.type === 'call.completed') {
    const tally = tallyOf(event.edge)
    count(tally, event.durationMs, event.code)
    if (event.outcome === 'unknown') add(tally, 'unknown')
    if (event.attempts > 1) add(tally, 'retries', event.attempts - 1)
  } else if (event.type === 'request.completed') {
    const { status, operation, durationMs } = event
    const isError = event.refusal === undefined && status >= 500
    const code = isError ? (event.code ?? String(status)) : undefined
    count(tallyOf(event.service), durationMs, code)
    if (event.caller === ANONYMOUS) count(tallyOf(`public>${operation}`), durationMs, code)
  } else if (event.type === 'event.delivered') {
    const tally = tallyOf(eventSeries(event.edge, event.event))
    count(tally, event.lagMs, undefined)
    if (event.attempts > 1) add(tally, 'retries', event.attempts - 1)
  } else if (event.type === 'event.delivery_failed') {
    const tally = tallyOf(eventSeries(event.edge, event.event))
    count(tally, undefined, /^HF_[A-Z_]{1,60}/.exec(event.error)?.[0] ?? 'HF_EVENT_UNDELIVERED')
    if (event.retryInMs === undefined) add(tally, 'dead')
  }
}

/** Returns the series of an event, such as `orders.placed`, on an edge. */
export function eventSeries(edge: string, event: string): string {
  return `${edge}:${event.slice(event.indexOf('.') + 1)}`
}

function count(tally: Tally, durationMs: number | undefined, code: string | undefined): void {
  add(tally, 'count')
  if (durationMs !== undefined)
    add(tally, `ms:${Math.ceil(Math.log(Math.max(durationMs, 0.1)) / LOG_RATIO)}`)
  if (code === undefined) return
  add(tally, 'errors')
  add(tally, `code:${code}`)
}

function add(tally: Tally, counter: string, amount = 1): void {
  tally[counter] = (tally[counter] ?? 0) + amount
}
