/** The list of all benchmarks. */
import { call } from './call/bench.ts'
import { consumers } from './consumers/bench.ts'
import { events } from './events/bench.ts'
import { growth } from './growth/bench.ts'
import { jobs } from './jobs/bench.ts'
import { kafka } from './kafka/bench.ts'
import type { Benchmark } from './method/benchmark.ts'
import { neighbor } from './neighbor/bench.ts'
import { oldSnapshot } from './old-snapshot/bench.ts'
import { overload } from './overload/bench.ts'
import { policy } from './policy/bench.ts'
import { pooler } from './pooler/bench.ts'
import { workflows } from './workflows/bench.ts'
import { scale } from './scale/bench.ts'
import { shards } from './shards/bench.ts'
import { queueBenchmarks } from './queue/bench.ts'
import { sim } from './sim/bench.ts'
import { readModel } from './streams/read-model.ts'
import { replicaReads } from './streams/replica-reads.ts'
import { install, library, memory, startup } from './startup/bench.ts'
import { streaming } from './streaming/bench.ts'
import { streams } from './streams/bench.ts'
import { testKit } from './test-kit/bench.ts'
import { transfer, transferProduction } from './transfer/bench.ts'
import { rebuild } from './streams/rebuild.ts'

/** The benchmarks by name, in the order in which `all` runs them. */
export const benchmarks: ReadonlyMap<string, Benchmark> = new Map(
  Object.entries({
    policy,
    call,
    transfer,
    'transfer-production': transferProduction,
    events,
    kafka,
    consumers,
    workflows,
    ...queueBenchmarks,
    jobs,
    'old-snapshot': oldSnapshot,
    streams,
    rebuild,
    streaming,
    pooler,
    'replica-reads': replicaReads,
    'read-model': readModel,
    shards,
    overload,
    neighbor,
    scale,
    sim,
    'test-kit': testKit,
    startup,
    library,
    install,
    memory,
    growth,
  }),
)
