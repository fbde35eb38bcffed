/**
 * Creates the counters and histograms of a worker from its declarations.
 *
 * Invariants:
 *   series-start-at-zero: Every series is created here, at zero, before the worker starts. A query for an increase
 *     therefore sees the first error.
 *   requests-create-no-series: Nothing else creates a series, so no request can add one.
 */
import type { Work } from '../runtime/work.ts'
import type { CounterKey, HistogramKey, Labels } from './definitions.ts'

/** Adds to a counter, or records a duration in seconds in a histogram. */
export type Series = (value: number) => void

/** Stores or exports series. */
export interface MetricSink {
  /** Creates a series. It is called once for each combination of labels. */
  create(metric: CounterKey | HistogramKey, labels: Labels): Series
}

/** Series by the value of one label. */
export type Family = ReadonlyMap<string, Series>

/** The series of one worker, by the names that its telemetry events use. */
export interface WorkSeries {
  /** The keys of these three are the result of `routeKey`. */
  readonly emitted: Family
  readonly deliveries: ReadonlyMap<string, { readonly outcomes: Family; readonly lag: Series }>
  readonly consumed: ReadonlyMap<string, { readonly outcomes: Family; readonly duration: Series }>
  readonly jobs: ReadonlyMap<string, JobSeries>
  readonly workflows: ReadonlyMap<string, Family>
  readonly leases: ReadonlyMap<string, Family>
  readonly errors: Series
}

interface JobSeries {
  readonly changes: Family
  readonly wait: Series
  readonly duration: Series
}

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
  'parked',
  'completed',
  'failed',
  'compensated',
]

/** Identifies one event on one edge. */
export function routeKey(edge: string, event: string): string {
  return `${edge} ${event}`
}

/** Lists the leases that a worker's relay can hold. Each name stands for all its partitions. */
export function relayLeases({
  name,
  eventEdges,
}: Pick<Work, 'name' | 'eventEdges'>): readonly string[] {
  const edges = eventEdges.filter(({ source, target }) => source === name || target === name)
  return edges.map((one) => `relay:${one.name}`)
}

/** Creates the counters and histograms of a worker that can hold the given leases. */
export function createWorkSeries(
  work: Work,
  leases: readonly string[],
  factory: SeriesFactory,
): WorkSeries {
  const workflowSeries = (workflow: string): Family =>
    factory.family('workflowChanges', { workflow }, 'change', WORKFLOW_CHANGES)
  const leaseSeries = (lease: string): Family =>
    factory.family('leaseChanges', { lease }, 'change', ['acquired', 'lost', 'released'])
  return {
    ...createEventSeries(work, factory),
    jobs: new Map(work.jobs.map(({ name }) => [name, createJobSeries(name, factory)])),
    workflows: new Map(work.workflows.map(({ name }) => [name, workflowSeries(name)])),
    leases: new Map(leases.map((name) => [name, leaseSeries(name)])),
    errors: factory.one('errors', {}),
  }
}

/** Returns the name under which `relayLeases` lists a lease. */
export function leaseLabel(lease: string): string {
  return lease.startsWith('relay:') ? lease.slice(0, lease.lastIndexOf(':')) : lease
}

/** Adds the labels that all series of a worker share. */
export class SeriesFactory {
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

function createJobSeries(job: string, factory: SeriesFactory): JobSeries {
  return {
    changes: factory.family('jobChanges', { job }, 'change', JOB_CHANGES),
    wait: factory.one('jobWait', { job }),
    duration: factory.one('jobDuration', { job }),
  }
}

function createEventSeries(
  { name, eventEdges }: Work,
  factory: SeriesFactory,
): Pick<WorkSeries, 'emitted' | 'deliveries' | 'consumed'> {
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
      duration: factory.one('consumeDuration', {
        ...labels,
        messagingSystem: 'holdfast',
        messagingOperation: 'process',
      }),
    })),
  }
}
