/**
 * Records metrics through the OpenTelemetry API, in the application's provider.
 */
import type { BatchObservableCallback, Meter, MeterProvider } from '@opentelemetry/api'
import { BUCKETS_SECONDS, type GaugeKey, METRICS, toAttributes } from '../definitions.ts'
import type { GaugeValue } from '../gauges.ts'
import type { MetricSink } from '../series.ts'

/** A sink that also reports gauges whenever the provider collects. */
export interface MeterSink extends MetricSink {
  /** Stops reporting gauges. */
  close(): void
}

/** The semantic conventions define these gauges as sums, which Prometheus also shows as gauges. */
const UP_DOWN_COUNTERS: ReadonlySet<string> = new Set<GaugeKey>(['poolMax', 'poolWaiting'])

/** Creates Holdfast's instruments in `provider`. */
export function createMeterSink(
  provider: MeterProvider,
  measure: () => Promise<readonly GaugeValue[]>,
): MeterSink {
  const meter = provider.getMeter('holdfast')
  return {
    create(metric, labels) {
      const { name, kind, unit, help: description } = METRICS[metric]
      const attributes = toAttributes(labels)
      if (kind === 'histogram') {
        const advice = { explicitBucketBoundaries: [...BUCKETS_SECONDS] }
        const histogram = meter.createHistogram(name, { unit, description, advice })
        return (value) => histogram.record(value, attributes)
      }
      const counter = meter.createCounter(name, { unit, description })
      counter.add(0, attributes)
      return (value) => counter.add(value, attributes)
    },
    close: observeGauges(meter, measure),
  }
}

/** Returns a function that stops observing. */
function observeGauges(meter: Meter, measure: () => Promise<readonly GaugeValue[]>): () => void {
  const gauges = new Map(
    Object.entries(METRICS)
      .filter(([, { kind }]) => kind === 'gauge')
      .map(([key, { name, unit, help: description }]) => [
        key,
        UP_DOWN_COUNTERS.has(key)
          ? meter.createObservableUpDownCounter(name, { unit, description })
          : meter.createObservableGauge(name, { unit, description }),
      ]),
  )
  const observe: BatchObservableCallback = async (result) => {
    for (const { metric, labels, value } of await measure()) {
      const gauge = gauges.get(metric)
      if (gauge !== undefined) result.observe(gauge, value, toAttributes(labels))
    }
  }
  meter.addBatchObservableCallback(observe, [...gauges.values()])
  return () => meter.removeBatchObservableCallback(observe, [...gauges.values()])
}
