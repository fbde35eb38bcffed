/** The benchmarks of the job queue as a library. Each variant is a benchmark, so that it can be run and saved alone. */
import type { Benchmark } from '../method/benchmark.ts'
import { largeBacklog } from './backlog.ts'
import { drain } from './drain.ts'
import { enqueue } from './enqueue.ts'
import { jobLatency } from './latency.ts'
import { jobWorkers, jobWorkersSlowCommit } from './scale-out.ts'

const POOLER = { hasPooler: true }
const DELAY = { delayMs: 20 }
const DEFAULTS = { usesDefaults: true }
const ORDERED = { ...DEFAULTS, writesRow: true, hasOneType: true }

/** The benchmarks by name. Slower variants of `drain` have smaller backlogs. */
export const queueBenchmarks: Readonly<Record<string, Benchmark>> = {
  enqueue: enqueue({}),
  'enqueue-slow-commit': enqueue({ commitMs: 5 }),
  'enqueue-pooler': enqueue(POOLER),
  'enqueue-delay': enqueue(DELAY),
  drain: drain(400, {}),
  'drain-default': drain(100, DEFAULTS),
  'drain-million': largeBacklog(1_000_000),
  'drain-tenants': drain(10_000, { tenants: 'one per job', hasOneType: true }),
  'drain-write': drain(70, { writesRow: true }),
  'drain-write-one-type': drain(10_000, { writesRow: true, hasOneType: true }),
  'drain-write-default': drain(50, { ...DEFAULTS, writesRow: true }),
  'drain-ordered': drain(3_000, { ...ORDERED, keys: 1_000 }),
  'drain-ordered-hot-key': drain(1_000, { ...ORDERED, keys: 1 }),
  'drain-pooler': drain(200, POOLER),
  'drain-delay': drain(100, DELAY),
  'job-latency': jobLatency({}),
  'job-latency-default': jobLatency(DEFAULTS),
  'job-latency-pooler': jobLatency(POOLER),
  'job-latency-delay': jobLatency(DELAY),
  'job-workers': jobWorkers,
  'job-workers-slow-commit': jobWorkersSlowCommit,
}
