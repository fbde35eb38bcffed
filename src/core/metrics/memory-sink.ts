/**
 * Keeps counters and histograms in memory, for the Prometheus endpoint and simulations.
 *
 * The OpenTelemetry SDK is not used for this, because it cannot report a histogram before its first
 * value, and it looks up a series by its attributes for every value.
 */
import {
  BUCKETS_SECONDS,
  type CounterKey,
  type HistogramKey,
  type Labels,
  METRICS,
} from './definitions.ts'
import type { MetricSink, Series } from './series.ts'

/** The totals of one series. */
export interface StoredSeries {
  readonly metric: CounterKey | HistogramKey
  readonly labels: Labels
  /** The value of a counter, or the sum of a histogram's values. */
  sum: number
  /** For a histogram, the count in each of `BUCKETS_SECONDS`, and then the count above them all. */
  readonly buckets: number[] | undefined
}

/** Stores the totals of all series since they were created. */
export class MemorySink implements MetricSink {
  readonly series: StoredSeries[] = []

  create(metric: CounterKey | HistogramKey, labels: Labels): Series {
    const isHistogram = METRICS[metric].kind === 'histogram'
    const buckets = isHistogram ? [...BUCKETS_SECONDS, Infinity].map(() => 0) : undefined
    const stored: StoredSeries = { metric, labels, sum: 0, buckets }
    this.series.push(stored)
    return (value) => {
      stored.sum += value
      if (buckets === undefined) return
      let index = 0
      while (value > (BUCKETS_SECONDS[index] ?? Infinity)) index += 1
      buckets[index] = (buckets[index] ?? 0) + 1
    }
  }
}
