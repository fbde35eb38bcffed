/**
 * Counts all traffic by edge. Traces are sampled, so rates and error ratios cannot come from them.
 *
 * The series are named `orders>payments.charge` for a call, `orders>inventory:placed` for an event,
 * `public>orders.place` for a public route, `orders` for all requests that a service serves, and
 * `slo orders.place:availability` for an objective.
 */
import { classifyRequest } from '../../metrics/request-outcome.ts'
import { isOverrideText } from '../../base/errors/code.ts'
import { ANONYMOUS } from '../../http/headers.ts'
import type { TelemetryEvent } from '../../telemetry/events.ts'

/**
 * The counters of one series: `count`, `errors`, `unknown`, `retries`, `held`, `dead`, `code:<error code>`,
 * and `ms:<n>` for durations of at most `DURATION_BUCKET_RATIO ** n` ms. A missing counter is 0.
 * `first:code:<error code>` and `first:dead` are the times at which those counters first increased.
 */
export type Tally = Record<string, number>

/** The ratio between the upper bounds of adjacent duration buckets. */
export const DURATION_BUCKET_RATIO = 1.15

const LOG_RATIO = Math.log(DURATION_BUCKET_RATIO)

/** An objective, and the function that says whether an event is good or bad for it, if it counts at all. */
export interface JudgedObjective {
  readonly name: string
  readonly judge: (event: TelemetryEvent) => 'good' | 'bad' | undefined
}

/** Counts an event in the series that `tallyOf` returns. */
export function countEvent(
  event: TelemetryEvent,
  atMs: number,
  objectives: readonly JudgedObjective[],
  tallyOf: (series: string, atMs: number) => Tally,
): void {
  const count = (
    series: string,
    durationMs: number | undefined,
    code: string | undefined,
  ): Tally => {
    const tally = tallyOf(series, atMs)
    add(tally, 'count')
    if (durationMs !== undefined)
      add(tally, `ms:${Math.ceil(Math.log(Math.max(durationMs, 0.1)) / LOG_RATIO)}`)
    if (code === undefined) return tally
    add(tally, 'errors')
    add(tally, `code:${code}`)
    tally[`first:code:${code}`] ??= atMs
    return tally
  }
  if (event.type === 'call.completed') {
    const tally = count(event.edge, event.durationMs, event.code)
    if (event.outcome === 'unknown') add(tally, 'unknown')
    if (event.attempts > 1) add(tally, 'retries', event.attempts - 1)
  } else if (event.type === 'request.completed') {
    const outcome = classifyRequest(event)
    const code = outcome === 'failed' || outcome === 'shed' ? event.code : undefined
    count(event.service, event.durationMs, code)
    if (event.caller === ANONYMOUS) count(`public>${event.operation}`, event.durationMs, code)
  } else if (event.type === 'event.delivered') {
    const tally = count(eventSeries(event.edge, event.event), event.lagMs, undefined)
    if (event.attempts > 1) add(tally, 'retries', event.attempts - 1)
  } else if (event.type === 'event.delivery_failed' && isOverrideText(event.code ?? '')) {
    add(tallyOf(eventSeries(event.edge, event.event), atMs), 'held')
  } else if (event.type === 'event.delivery_failed') {
    const code = /^HF_[A-Z_]{1,60}/.exec(event.error)?.[0] ?? 'HF_EVENT_UNDELIVERED'
    const tally = count(eventSeries(event.edge, event.event), undefined, code)
    if (event.retryInMs !== undefined) return
    add(tally, 'dead')
    tally['first:dead'] ??= atMs
  }
  for (const objective of objectives) {
    const verdict = objective.judge(event)
    if (verdict !== undefined)
      count(`slo ${objective.name}`, undefined, verdict === 'bad' ? 'bad' : undefined)
  }
}

/** Returns the series of an event, such as `orders.placed`, on an edge. */
export function eventSeries(edge: string, event: string): string {
  return `${edge}:${event.slice(event.indexOf('.') + 1)}`
}

function add(tally: Tally, counter: string, amount = 1): void {
  tally[counter] = (tally[counter] ?? 0) + amount
}
