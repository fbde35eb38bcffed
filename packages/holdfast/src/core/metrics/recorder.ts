/**
 * Updates counters and histograms from telemetry events.
 *
 * An event reports a response or a commit, and never a run of a handler. A handler that runs twice
 * is therefore counted once. An event about something that this release does not declare, such as
 * an edge of a newer release, has no series and is not counted.
 */
import { unreachable } from '../base/errors/assert.ts'
import { isOverrideText } from '../runtime/active-overrides.ts'
import type { Service } from '../../services/model/service.ts'
import type { System } from '../../services/model/system.ts'
import type { TelemetryEvent, TelemetryListener } from '../telemetry/events.ts'
import { judgeEvent, objectivesCountedBy } from './objective-events.ts'
import { classifyRequest } from './request-outcome.ts'
import {
  createSeries,
  leaseLabel,
  type MetricSink,
  REJECTION_REASONS,
  routeKey,
  type ServiceSeries,
} from './series.ts'

/** Creates the series of `services` in `sink`, and returns the listener that updates them. */
export function createRecorder(
  system: System,
  services: readonly Service[],
  sink: MetricSink,
): TelemetryListener {
  const byService = new Map(
    services.map((service) => {
      const objectives = objectivesCountedBy(system, service.name)
      return [service.name, { series: createSeries(system, service, sink), objectives }]
    }),
  )
  return (event) => {
    const found = byService.get(event.service)
    if (found === undefined) return
    record(found.series, event)
    for (const objective of found.objectives) {
      const verdict = judgeEvent(objective, event)
      if (verdict !== undefined) found.series.objectives.get(objective.name)?.get(verdict)?.(1)
    }
  }
}

type EventOf<Type> = Extract<TelemetryEvent, { readonly type: Type }>

function record(series: ServiceSeries, event: TelemetryEvent): void {
  switch (event.type) {
    case 'request.completed':
      return recordRequest(series, event)
    case 'call.completed':
      return recordCall(series, event)
    case 'breaker':
      return series.calls.get(event.edge)?.transitions.get(event.to)?.(1)
    case 'event.emitted':
      for (const edge of event.edges) series.emitted.get(routeKey(edge, event.event))?.(1)
      return undefined
    case 'event.delivered':
    case 'event.delivery_failed':
      return recordDelivery(series, event)
    case 'event.consumed':
      return recordConsumption(series, event)
    case 'workflow':
      return series.workflows.get(event.workflow)?.get(event.change)?.(1)
    case 'lease':
      return series.leases.get(leaseLabel(event.name))?.get(event.change)?.(1)
    case 'query.routed':
      return series.reads.get(event.operation)?.get(event.replica ? 'replica' : event.reason)?.(1)
    case 'access.denied':
      return series.denials(1)
    case 'error':
      return series.errors(1)
    case 'job':
      return recordJob(series, event)
    case 'lifecycle':
    case 'schedule.skipped':
    case 'compensation.unmatched':
      return undefined
    default:
      return unreachable(event)
  }
}

function recordJob(series: ServiceSeries, { job, change, durationMs }: EventOf<'job'>): void {
  const found = series.jobs.get(job)
  found?.changes.get(change)?.(1)
  const histogram = change === 'started' ? found?.wait : found?.duration
  if (durationMs !== undefined) histogram?.(durationMs / 1_000)
}

function recordRequest(series: ServiceSeries, event: EventOf<'request.completed'>): void {
  const operation = series.operations.get(event.operation)
  const outcomes = operation?.outcomes ?? series.unmatched
  outcomes.get(classifyRequest(event))?.(1)
  operation?.duration(event.durationMs / 1_000)
}

function recordCall(series: ServiceSeries, event: EventOf<'call.completed'>): void {
  const call = series.calls.get(event.edge)
  if (call === undefined) return
  call.outcomes.get(event.outcome)?.(1)
  call.duration(event.durationMs / 1_000)
  if (event.attempts > 1) call.retries(event.attempts - 1)
  if (event.degraded !== undefined) call.degraded(1)
  if (event.code !== undefined) call.rejections.get(REJECTION_REASONS[event.code] ?? '')?.(1)
}

function recordDelivery(
  series: ServiceSeries,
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

function recordConsumption(series: ServiceSeries, event: EventOf<'event.consumed'>): void {
  const route = series.consumed.get(routeKey(event.edge, event.event))
  route?.outcomes.get(event.duplicate ? 'duplicate' : 'ok')?.(1)
  route?.duration(event.durationMs / 1_000)
}
