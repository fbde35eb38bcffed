/** The list of all benchmarks. */
import { call } from './call/bench.ts'
import { events } from './events/bench.ts'
import { jobs } from './jobs/bench.ts'
import { kafka } from './kafka/bench.ts'
import type { Benchmark } from './method/benchmark.ts'
import { overload } from './overload/bench.ts'
import { pooler } from './pooler/bench.ts'
import { workflows } from './workflows/bench.ts'
import { shards } from './shards/bench.ts'
import { queueBenchmarks } from './queue/bench.ts'
import { replicaReads } from './replica-reads/bench.ts'
import { memory, startup } from './startup/bench.ts'
import { transfer, transferProduction } from './transfer/bench.ts'
import { waitBenchmarks } from './waits/bench.ts'

/** The benchmarks by name, in the order in which `all` runs them. */
export const benchmarks: ReadonlyMap<string, Benchmark> = new Map(
  Object.entries({
    ...waitBenchmarks,
    call,
    transfer,
    'transfer-production': transferProduction,
    events,
    kafka,
    workflows,
    ...queueBenchmarks,
    jobs,
    pooler,
    'replica-reads': replicaReads,
    shards,
    overload,
    startup,
    memory,
  }),
)
