/**
 * Aggregates the telemetry events of a running system into statistics for each edge and handler.
 *
 * The result does not depend on the order of the events. Events that do not concern an edge are
 * skipped.
 *
 * Events are typed structurally here so that the map does not depend on the runtime that emits
 * them.
 *
 * Invariants:
 *   observed-names-are-bounded: Each collection holds at most NAMES_MAX edges or handlers. Events for any others are
 *     ignored.
 */
import { escapeText } from 'holdfast/internal'
import { Histogram } from './histogram.ts'

/** A telemetry event: any object with a `type`. */
export interface AnyTelemetryEvent {
  readonly type: string
  readonly [field: string]: unknown
}

/** A summary of a latency distribution. */
export interface Percentiles {
  readonly count: number
  readonly p50Ms: number
  readonly p99Ms: number
  /** The maximum. */
  readonly worstMs: number
}

/** The observed statistics of a call edge. */
export interface ObservedCalls extends Percentiles {
  /** Call counts by outcome: ok, refused, failed or unknown. */
  readonly outcomes: Readonly<Record<string, number>>
  /** The number of `ok` calls that returned a fallback or stale value because the callee failed. */
  readonly degraded: number
  readonly attemptsMean: number
  readonly attemptsMax: number
}

/**
 * The observed statistics of an event edge. If `count` is above 0, the percentiles are the lag from
 * commit to acknowledgement.
 */
export interface ObservedEvents extends Percentiles {
  readonly attemptsMax: number
  /** The number of failed deliveries, including those that later succeeded. */
  readonly failed: number
  readonly duplicates: number
  readonly dead: number
}

/** Observed statistics, keyed by edge or handler name. */
export interface Observation {
  readonly calls: ReadonlyMap<string, ObservedCalls>
  readonly events: ReadonlyMap<string, ObservedEvents>
  readonly handlers: ReadonlyMap<string, Percentiles>
  /** Request counts as reported by the callee, keyed by edge: `orders>payments.charge`. */
  readonly served: ReadonlyMap<string, number>
  /** Request counts between pairs of services, if the network was monitored. */
  readonly links: ReadonlyMap<string, number>
}

/** Returns true if either end of the edge reported using it. */
export function wasUsed({ calls, events, served }: Observation, name: string): boolean {
  return calls.has(name) || events.has(name) || served.has(name)
}

const NAMES_MAX = 20_000

class EdgeStats {
  readonly durations = new Histogram()
  readonly outcomes = new Map<string, number>()
  attempts = 0
  attemptsMax = 0
  degraded = 0
  failed = 0
  duplicates = 0
  dead = 0

  percentiles(): Percentiles {
    const { durations } = this
    const [p50Ms, p99Ms] = [durations.quantile(0.5), durations.quantile(0.99)]
    return { count: durations.count, p50Ms, p99Ms, worstMs: durations.maxMs }
  }
}

/** Aggregates telemetry events incrementally while a system runs. */
export class TelemetryAggregator {
  readonly #stats = {
    calls: new Map<string, EdgeStats>(),
    events: new Map<string, EdgeStats>(),
    handlers: new Map<string, EdgeStats>(),
  }
  readonly #servedCounts = new Map<string, number>()
  readonly #links = new Map<string, number>()

  /** Records one telemetry event. */
  record(record: AnyTelemetryEvent): void {
    switch (record.type) {
      case 'call.completed':
        return this.#recordCall(record)
      case 'request.completed':
        return this.#recordRequest(record)
      case 'event.delivered':
      case 'event.consumed':
      case 'event.delivery_failed':
        return this.#recordDelivery(record)
      default:
    }
  }

  /** Records a network request from one service to another, whose operation is not known. */
  recordLink(link: string): void {
    this.#count(this.#links, link)
  }

  /** Returns the statistics collected so far. */
  observation(): Observation {
    const { calls, events, handlers } = this.#stats
    return {
      calls: mapValues(calls, (each) => ({
        ...each.percentiles(),
        outcomes: Object.fromEntries(each.outcomes),
        degraded: each.degraded,
        attemptsMean: each.attempts / each.durations.count,
        attemptsMax: each.attemptsMax,
      })),
      events: mapValues(events, (each) => ({
        ...each.percentiles(),
        attemptsMax: each.attemptsMax,
        failed: each.failed,
        duplicates: each.duplicates,
        dead: each.dead,
      })),
      handlers: mapValues(handlers, (each) => each.percentiles()),
      served: new Map(this.#servedCounts),
      links: new Map(this.#links),
    }
  }

  #recordCall(record: AnyTelemetryEvent): void {
    const stats = this.#statsFor('calls', stringField(record, 'edge'))
    if (stats === undefined) return
    const [attempts, outcome] = [
      numberField(record, 'attempts'),
      stringField(record, 'outcome') ?? 'unknown',
    ]
    stats.durations.add(numberField(record, 'durationMs'))
    stats.attempts += attempts
    stats.attemptsMax = Math.max(stats.attemptsMax, attempts)
    stats.outcomes.set(outcome, (stats.outcomes.get(outcome) ?? 0) + 1)
    // An `ok` call with an error code was served from a fallback or a stale cache entry. A result
    // that the callee itself marked as degraded has no code and is not counted.
    if (outcome === 'ok' && stringField(record, 'code') !== undefined) stats.degraded += 1
  }

  #recordRequest(record: AnyTelemetryEvent): void {
    const [caller, operation] = [stringField(record, 'caller'), stringField(record, 'operation')]
    this.#statsFor('handlers', operation)?.durations.add(numberField(record, 'durationMs'))
    if (caller !== undefined && operation?.includes('.') === true)
      this.#count(this.#servedCounts, `${caller}>${operation}`)
  }

  #count(counts: Map<string, number>, name: string): void {
    const known = counts.get(name)
    if (known !== undefined || counts.size < NAMES_MAX) counts.set(name, (known ?? 0) + 1)
  }

  /**
   * The producer reports the delivery and the consumer reports the processing. Both name the edge
   * and the event.
   */
  #recordDelivery(record: AnyTelemetryEvent): void {
    const [edge, event] = [stringField(record, 'edge'), stringField(record, 'event')]
    if (edge === undefined || event === undefined) return
    const stats = this.#statsFor('events', `${edge}.${event.slice(event.indexOf('.') + 1)}`)
    if (stats === undefined) return
    stats.attemptsMax = Math.max(stats.attemptsMax, numberField(record, 'attempts'))
    if (record.type === 'event.delivered') stats.durations.add(numberField(record, 'lagMs'))
    if (record['duplicate'] === true) stats.duplicates += 1
    else if (record.type === 'event.consumed')
      this.#statsFor('handlers', `${stringField(record, 'service')}<${event}`)?.durations.add(
        numberField(record, 'durationMs'),
      )
    if (record.type !== 'event.delivery_failed') return
    stats.failed += 1
    if (record['retryInMs'] === undefined) stats.dead += 1
  }

  #statsFor(
    kind: 'calls' | 'events' | 'handlers',
    name: string | undefined,
  ): EdgeStats | undefined {
    if (name === undefined) return undefined
    const statsByName = this.#stats[kind]
    const known = statsByName.get(name)
    if (known !== undefined) return known
    if (statsByName.size >= NAMES_MAX) return undefined
    const created = new EdgeStats()
    statsByName.set(name, created)
    return created
  }
}

function mapValues<Value, Result>(
  all: ReadonlyMap<string, Value>,
  transform: (value: Value) => Result,
): ReadonlyMap<string, Result> {
  return new Map([...all].map(([name, each]) => [name, transform(each)]))
}

function stringField(record: AnyTelemetryEvent, field: string): string | undefined {
  const found = record[field]
  return typeof found === 'string' ? escapeText(found) : undefined
}

function numberField(record: AnyTelemetryEvent, field: string): number {
  const found = record[field]
  return typeof found === 'number' && Number.isFinite(found) ? found : 0
}
