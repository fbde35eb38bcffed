/**
 * Creates the counters and histograms of a service from its declarations.
 *
 * Invariants:
 *   S1. Every series is created here, at zero, before the service starts. A query for an increase
 *       therefore sees the first error.
 *   S2. Nothing else creates a series, so no request can add one.
 */
import { edgeOperations } from '../../calls/model/edge.ts'
import type { Service } from '../../services/model/service.ts'
import type { System } from '../../services/model/system.ts'
import type { CounterKey, HistogramKey, Labels } from './definitions.ts'
import { objectivesCountedBy } from './objective-events.ts'
import { REQUEST_OUTCOMES } from './request-outcome.ts'

/** Adds to a counter, or records a duration in seconds in a histogram. */
export type Series = (value: number) => void

/** Stores or exports series. */
export interface MetricSink {
  /** Creates a series. It is called once for each combination of labels. */
  create(metric: CounterKey | HistogramKey, labels: Labels): Series
}

/** Series by the value of one label. */
type Family = ReadonlyMap<string, Series>

/** The series of one service, by the names that its telemetry events use. */
export interface ServiceSeries {
  readonly operations: ReadonlyMap<string, { readonly outcomes: Family; readonly duration: Series }>
  /** Counts the requests that matched no operation. */
  readonly unmatched: Family
  readonly calls: ReadonlyMap<string, CallSeries>
  /** The keys of these three are the result of `routeKey`. */
  readonly emitted: Family
  readonly deliveries: ReadonlyMap<string, { readonly outcomes: Family; readonly lag: Series }>
  readonly consumed: ReadonlyMap<string, { readonly outcomes: Family; readonly duration: Series }>
  readonly jobs: ReadonlyMap<string, JobSeries>
  readonly workflows: ReadonlyMap<string, Family>
  readonly leases: ReadonlyMap<string, Family>
  readonly objectives: ReadonlyMap<string, Family>
  /** The inner keys are `replica`, and the reasons for which the primary served a query. */
  readonly reads: ReadonlyMap<string, Family>
  readonly denials: Series
  readonly errors: Series
}

interface JobSeries {
  readonly changes: Family
  readonly wait: Series
  readonly duration: Series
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
export const REJECTION_REASONS: Readonly<Record<string, string>> = {
  HF_CIRCUIT_OPEN: 'breaker',
  HF_BULKHEAD_FULL: 'bulkhead',
  HF_EDGE_THROTTLED: 'throttle',
}

const READ_ROUTES = ['replica', 'behind', 'unavailable', 'conflict', 'no-position']

const JOB_CHANGES = [
  'enqueued',
  'started',
  'retrying',
  'postponed',
  'crashed',
  'parked',
  'completed',
  'failed',
  'canceled',
]

const WORKFLOW_CHANGES = [
  'started',
  'step-failed',
  'compensating',
  'stuck',
  'completed',
  'failed',
  'compensated',
]

/** Identifies one event on one edge. */
export function routeKey(edge: string, event: string): string {
  return `${edge} ${event}`
}

/** Lists the leases that a service can hold. A relay's name stands for all its partitions. */
export function declaredLeases(system: System, { name, leaders }: Service): readonly string[] {
  const edges = system.eventEdges.filter(({ source, target }) => source === name || target === name)
  return [...leaders.map((one) => `leader:${one.name}`), ...edges.map((one) => `relay:${one.name}`)]
}

/** Returns the name under which `declaredLeases` lists a lease. */
export function leaseLabel(lease: string): string {
  return lease.startsWith('relay:') ? lease.slice(0, lease.lastIndexOf(':')) : lease
}

/** Creates all counters and histograms of a service in `sink`. */
export function createSeries(system: System, service: Service, sink: MetricSink): ServiceSeries {
  const factory = new SeriesFactory(sink, { system: system.name, service: service.name })
  const families = (
    metric: CounterKey,
    [label, declared]: readonly ['workflow' | 'lease' | 'objective', readonly string[]],
    [inner, values]: readonly ['change' | 'outcome', readonly string[]],
  ): ReadonlyMap<string, Family> =>
    new Map(
      declared.map((name) => [name, factory.family(metric, { [label]: name }, inner, values)]),
    )
  const objectives = objectivesCountedBy(system, service.name)
  const leases = declaredLeases(system, service)
  return {
    operations: createOperationSeries(service, factory),
    unmatched: factory.family('requests', { method: '_OTHER' }, 'outcome', REQUEST_OUTCOMES),
    calls: createCallSeries(service, factory),
    ...createEventSeries(system, service, factory),
    jobs: new Map(service.jobs.map(({ name }) => [name, createJobSeries(name, factory)])),
    workflows: families(
      'workflowChanges',
      ['workflow', namesOf(service.workflows)],
      ['change', WORKFLOW_CHANGES],
    ),
    leases: families(
      'leaseChanges',
      ['lease', leases],
      ['change', ['acquired', 'lost', 'released']],
    ),
    objectives: families(
      'objectiveEvents',
      ['objective', namesOf(objectives)],
      ['outcome', ['good', 'bad']],
    ),
    reads: createReadSeries(service, factory),
    denials: factory.one('denials', {}),
    errors: factory.one('errors', {}),
  }
}

function namesOf(declarations: readonly { readonly name: string }[]): readonly string[] {
  return declarations.map(({ name }) => name)
}

/** Adds the labels that all series of a service share. */
class SeriesFactory {
  readonly #sink: MetricSink
  readonly #shared: Labels

  constructor(sink: MetricSink, shared: Labels) {
    this.#sink = sink
    this.#shared = shared
  }

  one(metric: CounterKey | HistogramKey, labels: Labels): Series {
    return this.#sink.create(metric, { ...this.#shared, ...labels })
  }

  family(metric: CounterKey, labels: Labels, by: keyof Labels, values: readonly string[]): Family {
    return new Map(values.map((value) => [value, this.one(metric, { ...labels, [by]: value })]))
  }
}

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

function createJobSeries(job: string, factory: SeriesFactory): JobSeries {
  return {
    changes: factory.family('jobChanges', { job }, 'change', JOB_CHANGES),
    wait: factory.one('jobWait', { job }),
    duration: factory.one('jobDuration', { job }),
  }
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

function createEventSeries(
  { eventEdges }: System,
  { name }: Service,
  factory: SeriesFactory,
): Pick<ServiceSeries, 'emitted' | 'deliveries' | 'consumed'> {
  const byRoute = <T>(
    sides: readonly ('source' | 'target')[],
    create: (labels: Labels) => T,
  ): ReadonlyMap<string, T> =>
    new Map(
      eventEdges
        .filter((each) => sides.some((side) => each[side] === name))
        .flatMap(({ name: edge, source, local, events }) =>
          events.map((each) => ({ edge, event: `${local?.contract ?? source}.${each}` })),
        )
        .map((labels) => [routeKey(labels.edge, labels.event), create(labels)]),
    )
  return {
    emitted: byRoute(['source'], (labels) => factory.one('emitted', labels)),
    // Behind a broker, the consumer retries failed events from its own outbox.
    deliveries: byRoute(['source', 'target'], (labels) => ({
      outcomes: factory.family('deliveries', labels, 'outcome', [
        'ok',
        'failed',
        'held',
        'dead-lettered',
      ]),
      lag: factory.one('deliveryLag', labels),
    })),
    consumed: byRoute(['target'], (labels) => ({
      outcomes: factory.family('consumed', labels, 'outcome', ['ok', 'duplicate']),
      duration: factory.one('consumeDuration', labels),
    })),
  }
}
