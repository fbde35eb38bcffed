/**
 * Runs a benchmark in rounds, with its subjects interleaved.
 *
 * The speed of a shared machine changes from second to second. All subjects therefore stay running and are sampled
 * one after another, in alternating order, so that a slow period affects all of them.
 */
import type { Benchmark, Metric, Role, Sample, Sampler, Subject } from './benchmark.ts'
import { median } from './statistics.ts'

/** The measurements of one subject. */
export interface Series {
  readonly name: string
  readonly role: Role
  /** One value per round, by metric name. Metrics that the subject does not report are absent. */
  readonly values: Readonly<Record<string, readonly number[]>>
}

/** The measurements of one run of a benchmark. */
export interface Run {
  readonly metrics: Benchmark['metrics']
  readonly subjects: readonly Series[]
}

interface RunningSubject {
  readonly subject: Subject
  readonly sampler: Sampler
  readonly values: Record<string, number[]>
  samples: Sample[]
}

/** Starts all subjects, measures them and stops them. A failure of any subject fails the run. */
export async function runRounds(
  { subjects, metrics, samplesPerRound }: Benchmark,
  rounds: number,
  log: (line: string) => void,
): Promise<Run> {
  await using resources = new AsyncDisposableStack()
  const running: RunningSubject[] = []
  for (const subject of subjects) {
    log(`starting ${subject.name}`)
    const sampler = await withSubjectName(subject, () => subject.start(resources))
    running.push({ subject, sampler, values: {}, samples: [] })
  }
  const order = [...running]
  for (let round = 1; round <= rounds; round += 1) {
    log(`round ${round} of ${rounds}`)
    for (let pass = 0; pass < samplesPerRound; pass += 1) {
      for (const { subject, sampler, samples } of order) {
        samples.push(await withSubjectName(subject, sampler))
      }
      order.reverse()
    }
    for (const each of running) finishRound(each, metrics)
  }
  return {
    metrics,
    subjects: running.map(({ subject: { name, role }, values }) => ({ name, role, values })),
  }
}

function finishRound(running: RunningSubject, metrics: readonly Metric[]): void {
  for (const { name } of metrics) {
    const values = running.samples.flatMap((sample) => sample[name] ?? [])
    if (values.length === 0) continue
    if (!values.every((value) => Number.isFinite(value))) {
      throw new Error(`Subject '${running.subject.name}' reported ${name} = ${values.join(', ')}.`)
    }
    running.values[name] = [...(running.values[name] ?? []), median(values)]
  }
  running.samples = []
}

async function withSubjectName<T>({ name }: Subject, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (cause) {
    throw new Error(`Subject '${name}' failed.`, { cause })
  }
}

/**
 * Keeps the subjects that match one of the filters. A filter matches the subject with exactly that name, or else all
 * whose name contains it.
 *
 * @throws if a filter matches no subject
 */
export function selectSubjects(benchmark: Benchmark, filters: readonly string[]): Benchmark {
  if (filters.length === 0) return benchmark
  const names = benchmark.subjects.map(({ name }) => name)
  const selected = filters.flatMap((filter) => {
    const matches = names.includes(filter)
      ? [filter]
      : names.filter((name) => name.includes(filter))
    if (matches.length > 0) return matches
    throw new Error(`--only '${filter}' matches no subject. Subjects: ${names.join('; ')}.`)
  })
  return {
    ...benchmark,
    subjects: benchmark.subjects.filter(({ name }) => selected.includes(name)),
  }
}
