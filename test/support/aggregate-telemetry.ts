/**
 * Builds the observation of a map from a list of telemetry events.
 */
import {
  type AnyTelemetryEvent,
  type Observation,
  TelemetryAggregator,
} from '../../packages/dev/src/map/observed/aggregate.ts'

/** Aggregates telemetry events into an observation. */
export function aggregateTelemetry(telemetry: Iterable<AnyTelemetryEvent>): Observation {
  const aggregator = new TelemetryAggregator()
  for (const each of telemetry) aggregator.record(each)
  return aggregator.observation()
}
