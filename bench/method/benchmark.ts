/** The types that describe a benchmark: the subjects that it compares and the metrics that it records. */

/**
 * How a subject takes part in ratios.
 *
 * - `baseline`: the same work with the least possible overhead, usually written by hand.
 * - `peer`: a library that a user could choose instead of Holdfast.
 * - `other`: compared with the baseline and the peers, but never used as a reference. All Holdfast rows have this role.
 */
export type Role = 'baseline' | 'peer' | 'other'

/** One measurement: a value for each metric, by metric name. */
export type Sample = Readonly<Record<string, number>>

/** Takes one measurement of a running subject. */
export type Sampler = () => Promise<Sample>

/** One implementation under test. It is one row in the output. */
export interface Subject {
  readonly name: string
  readonly role: Role
  /** Starts and warms up the subject. Registers everything that must be stopped with `resources`. */
  start(resources: AsyncDisposableStack): Promise<Sampler>
}

/** A quantity that a benchmark records. */
export interface Metric {
  readonly name: string
  readonly unit: string
  readonly better: 'lower' | 'higher'
}

/** A workload and the subjects that run it. */
export interface Benchmark {
  readonly description: string
  /** The first metric is the primary one, which `--json` reports. */
  readonly metrics: readonly [Metric, ...Metric[]]
  readonly subjects: readonly Subject[]
  /** The default number of rounds, if it is not five. */
  readonly rounds?: number
  /** The value of a round is the median of this many samples. */
  readonly samplesPerRound: number
  /** Whether the packages in `bench/peers` must be installed. */
  readonly usesPeers: boolean
}

/** Returns the value of `key` in a sample. @throws if the sample has no such value */
export function valueOf(sample: Sample, key: string): number {
  const value = sample[key]
  if (value === undefined) throw new Error(`The sample has no value named '${key}'.`)
  return value
}

/** Renames metrics for one of several workloads, such as `rate` to `delayedRate`, and adds `label` to their units. */
export function prefixMetrics(
  prefix: string,
  label: string,
  metrics: readonly Metric[],
): readonly Metric[] {
  return metrics.map(({ name, unit, better }) => ({
    name: prefixName(prefix, name),
    unit: `${unit}, ${label}`,
    better,
  }))
}

/** Renames the values of a sample as `prefixMetrics` does. */
export function prefixSample(prefix: string, sample: Sample): Sample {
  return Object.fromEntries(
    Object.entries(sample).map(([name, value]) => [prefixName(prefix, name), value]),
  )
}

function prefixName(prefix: string, name: string): string {
  return prefix + name.charAt(0).toUpperCase() + name.slice(1)
}
