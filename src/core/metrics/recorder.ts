/**
 * Updates counters and histograms from telemetry events.
 *
 * An event reports a response or a commit, and never a run of a handler. A handler that runs twice
 * is therefore counted once. An event about something that this release does not declare, such as
 * an edge of a newer release, has no series and is not counted.
 */
import { isOverrideText } from '../base/errors/code.ts'
import type { TelemetryEvent } from '../telemetry/events.ts'
import { leaseLabel, routeKey, type WorkSeries } from './series.ts'

/** The telemetry events of one type. */
export type EventOf<Type> = Extract<TelemetryEvent, { readonly type: Type }>

/** Updates the series of a worker. It ignores the events that only a service has. */
export function recordWork(series: WorkSeries, event: TelemetryEvent): void {
  if (event.type === 'job') recordJob(series, event)
  else if (event.type === 'workflow') series.workflows.get(event.workflow)?.get(event.change)?.(1)
  else if (event.type === 'event.emitted')
    for (const edge of event.edges) series.emitted.get(routeKey(edge, event.event))?.(1)
  else if (event.type === 'event.delivered' || event.type === 'event.delivery_failed')
    recordDelivery(series, event)
  else if (event.type === 'event.consumed') recordConsumption(series, event)
  else if (event.type === 'lease') series.leases.get(leaseLabel(event.name))?.get(event.change)?.(1)
  else if (event.type === 'error') series.errors(1)
}

function recordJob(series: WorkSeries, { job, change, durationMs }: EventOf<'job'>): void {
  const found = series.jobs.get(job)
  found?.changes.get(change)?.(1)
  const histogram = change === 'started' ? found?.wait : found?.duration
  if (durationMs !== undefined) histogram?.(durationMs / 1_000)
}

function recordDelivery(
  series: WorkSeries,
  event: EventOf<'event.delivered' | 'event.delivery_failed'>,
): void {
  const route = series.deliveries.get(routeKey(event.edge, event.event))
  if (event.type === 'event.delivery_failed') {
    const retried = isOverrideText(event.code ?? '') ? 'held' : 'failed'
    route?.outcomes.get(event.retryInMs === undefined ? 'dead-lettered' : retried)?.(1)
    return
  }
  route?.outcomes.get('ok')?.(1)
  route?.lag(Math.max(0, event.lagMs) / 1_000)
}

function recordConsumption(series: WorkSeries, event: EventOf<'event.consumed'>): void {
  const route = series.consumed.get(routeKey(event.edge, event.event))
  route?.outcomes.get(event.duplicate ? 'duplicate' : 'ok')?.(1)
  route?.duration(event.durationMs / 1_000)
}
