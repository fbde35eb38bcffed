/**
 * Collects the traffic of a simulation so that the map can compare declared edges with observed
 * ones.
 *
 * Services report their calls and deliveries as telemetry, as they do in production. The simulator
 * also watches the network, so it sees requests that use no edge, such as a plain `fetch` in a
 * handler.
 */
import { type Observation, TelemetryAggregator } from '../../map/index.ts'
import type { System } from 'holdfast/internal'
import type { SimulateOptionsWithEngine } from './options.ts'
import type { SimulationResult } from './results.ts'
import { stopwatchMs } from '../kernel/real-timers.ts'
import { simulateEach } from './simulate.ts'
import { summarize } from './summary.ts'

/** Simulates all seeds and returns the observed traffic together with the simulation result. */
export async function observeSimulation(
  system: System,
  options: Omit<SimulateOptionsWithEngine, 'onTelemetry'>,
): Promise<{ readonly observation: Observation; readonly result: SimulationResult }> {
  const startedMs = stopwatchMs()
  const aggregator = new TelemetryAggregator()
  const onTelemetry = aggregator.record.bind(aggregator)
  const results = await simulateEach(system, { ...options, onTelemetry })
  for (const { faultTargets } of results)
    for (const link of faultTargets.edges) aggregator.recordLink(link)
  const result = summarize(results, options, stopwatchMs() - startedMs)
  return { observation: aggregator.observation(), result }
}
