/**
 * The counters and histograms of services. They add requests, calls, reads and objectives to those of a worker, under
 * the same rules (`core/metrics/series.ts`).
 */
import {
  createWorkSeries,
  type Family,
  type MetricSink,
  relayLeases,
  type Series,
  SeriesFactory,
  type WorkSeries,
} from '../../core/metrics/series.ts'
import type { Objective } from '../model/objective.ts'
import type { System } from '../model/system.ts'
import type { Service } from '../model/service.ts'
import type { TelemetryEvent, TelemetryListener } from '../../core/telemetry/events.ts'
import { judgeEvent, objectivesCountedBy } from './objective-events.ts'
import { classifyRequest, REQUEST_OUTCOMES } from '../../core/metrics/request-outcome.ts'
import { workOf } from '../context/service-work.ts'
import { type EventOf, recordWork } from '../../core/metrics/recorder.ts'
import { edgeOperations } from '../../calls/model/edge.ts'

/** The series of one service, by the names that its telemetry events use. */
interface ServiceSeries extends WorkSeries {
  readonly operations: ReadonlyMap<string, { readonly outcomes: Family; readonly duration: Series }>
  /** Counts the requests that matched no operation. */
  readonly unmatched: Family
  readonly calls: ReadonlyMap<string, CallSeries>
  readonly objectives: readonly { readonly objective: Objective; readonly outcomes: Family }[]
  /** The inner keys are `replica`, and the reasons for which the primary served a query. */
  readonly reads: ReadonlyMap<string, Family>
  readonly denials: Series
}

/** Creates the series of `services` in `sink`, and returns the listener that updates them. */
export function createRecorder(
  system: System,
  services: readonly Service[],
  sink: MetricSink,
): TelemetryListener {
  const byService = new Map(services.map((each) => [each.name, createSeries(system, each, sink)]))
  return (event) => {
    const series = byService.get(event.service)
    if (series === undefined) return
    record(series, event)
    for (const { objective, outcomes } of series.objectives) {
      const verdict = judgeEvent(objective, event)
      if (verdict !== undefined) outcomes.get(verdict)?.(1)
    }
  }
}

/** Lists the leases that a service can hold. */
export function declaredLeases(
  { eventEdges }: System,
  { name, leaders }: Service,
): readonly string[] {
  return [...leaders.map((one) => `leader:${one.name}`), ...relayLeases({ name, eventEdges })]
}

function createSeries(system: System, service: Service, sink: MetricSink): ServiceSeries {
  const factory = new SeriesFactory(sink, { system: system.name, service: service.name })
  return {
    operations: createOperationSeries(service, factory),
    unmatched: factory.family('requests', { method: '_OTHER' }, 'outcome', REQUEST_OUTCOMES),
    calls: createCallSeries(service, factory),
    ...createWorkSeries(workOf(system, service), declaredLeases(system, service), factory),
    objectives: objectivesCountedBy(system, service.name).map((objective) => ({
      objective,
      outcomes: factory.family('objectiveEvents', { objective: objective.name }, 'outcome', [
        'good',
        'bad',
      ]),
    })),
    reads: createReadSeries(service, factory),
    denials: factory.one('denials', {}),
  }
}

function record(series: ServiceSeries, event: TelemetryEvent): void {
  if (event.type === 'request.completed') recordRequest(series, event)
  else if (event.type === 'call.completed') recordCall(series, event)
  else if (event.type === 'breaker') series.calls.get(event.edge)?.transitions.get(event.to)?.(1)
  else if (event.type === 'query.routed')
    series.reads.get(event.operation)?.get(event.replica ? 'replica' : event.reason)?.(1)
  else if (event.type === 'access.denied') series.denials(1)
  else recordWork(series, event)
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

interface CallSeries {
  readonly outcomes: Family
  readonly duration: Series
  readonly retries: Series
  readonly rejections: Family
  readonly degraded: Series
  readonly transitions: Family
}

/** The value of the label `reason` for each code with which an edge's own policy ends a call. */
const REJECTION_REASONS: Readonly<Record<string, string>> = {
  HF_CIRCUIT_OPEN: 'breaker',
  HF_BULKHEAD_FULL: 'bulkhead',
  HF_EDGE_THROTTLED: 'throttle',
}

const READ_ROUTES = ['replica', 'behind', 'unavailable', 'conflict', 'no-position']

function createOperationSeries(
  { name, handlers }: Service,
  factory: SeriesFactory,
): ServiceSeries['operations'] {
  return new Map(
    Object.keys(handlers).map((operation) => {
      const method = `${name}/${operation}`
      const outcomes = factory.family('requests', { method }, 'outcome', REQUEST_OUTCOMES)
      const duration = factory.one('requestDuration', { rpcSystem: 'holdfast', method })
      return [`${name}.${operation}`, { outcomes, duration }]
    }),
  )
}

function createReadSeries(
  { name, contract }: Service,
  factory: SeriesFactory,
): ServiceSeries['reads'] {
  const reads = new Map<string, Family>()
  for (const [query, operation] of Object.entries(contract['~contract'].operations)) {
    if (operation.kind !== 'query') continue
    if (operation.freshness === 'primary' || operation.freshness === 'linearizable') continue
    const method = `${name}/${query}`
    reads.set(`${name}.${query}`, factory.family('reads', { method }, 'route', READ_ROUTES))
  }
  return reads
}

function createCallSeries({ name, uses }: Service, factory: SeriesFactory): ServiceSeries['calls'] {
  const calls = new Map<string, CallSeries>()
  for (const { target, operation } of uses.flatMap(edgeOperations)) {
    const edge = `${name}>${target}.${operation.name}`
    // Two edges with different policies can lead to the same operation.
    if (calls.has(edge)) continue
    const method = `${target}/${operation.name}`
    calls.set(edge, {
      outcomes: factory.family('calls', { edge }, 'outcome', [
        'ok',
        'refused',
        'failed',
        'unknown',
      ]),
      duration: factory.one('callDuration', { rpcSystem: 'holdfast', method, edge }),
      retries: factory.one('retries', { edge }),
      rejections: factory.family(
        'rejections',
        { edge },
        'reason',
        Object.values(REJECTION_REASONS),
      ),
      degraded: factory.one('degraded', { edge }),
      transitions: factory.family('transitions', { edge }, 'state', [
        'closed',
        'open',
        'half-open',
      ]),
    })
  }
  return calls
}
