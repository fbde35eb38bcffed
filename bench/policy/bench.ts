/** `policy`: the CPU cost of resilience policies around a function that resolves immediately. */
import type { Benchmark, Role, Subject } from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'

const WORKER = new URL('./worker.ts', import.meta.url)
const WARM_UP_MS = 1_500
const SAMPLE_MS = 50

/** The benchmark of the resilience policies. */
export const policy: Benchmark = {
  description:
    'retries, circuit breaker, bulkhead and deadline around a function that does nothing',
  metrics: [{ name: 'cpuNs', unit: 'ns of CPU per call', better: 'lower' }],
  samplesPerRound: 15,
  usesPeers: true,
  subjects: [
    subject('cockatiel', 'peer'),
    subject('holdfast, whole edge', 'other'),
    subject('holdfast', 'other'),
    subject('opossum', 'peer'),
    subject('hand-written', 'baseline'),
    subject('effect', 'peer'),
  ],
}

function subject(name: string, role: Role): Subject {
  return {
    name,
    role,
    async start(resources) {
      const child = await startChild(resources, WORKER, [name])
      await child.run('callFor', WARM_UP_MS)
      return () => child.run('callFor', SAMPLE_MS)
    },
  }
}
