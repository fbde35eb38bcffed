/** `growth`: checks for memory leaks by measuring the processes of the `call` benchmark after many calls. */
import { type Pair, startPair } from '../call/bench.ts'
import { type Benchmark, type Role, type Subject, valueOf } from '../method/benchmark.ts'
import { MIB } from '../method/usage.ts'

const CALLS_PER_ROUND = 60_000
const CALLERS = 32
const FAILURE_RATIO_MAX = 0.001

/** The benchmark of memory growth. */
export const growth: Benchmark = {
  description: `memory of the client and the server after every ${CALLS_PER_ROUND} calls`,
  metrics: [
    { name: 'rssMib', unit: 'MiB resident, both processes', better: 'lower' },
    { name: 'heapMib', unit: 'MiB of heap after garbage collection', better: 'lower' },
    { name: 'bytesPerCall', unit: 'bytes of heap growth per call since warm-up', better: 'lower' },
  ],
  samplesPerRound: 1,
  usesPeers: true,
  subjects: [
    subject('node:http + undici', 'baseline'),
    subject('holdfast', 'other'),
    subject('moleculer (TCP, policies)', 'peer'),
  ],
}

function subject(name: string, role: Role): Subject {
  return {
    name,
    role,
    async start(resources) {
      const pair = await startPair(resources, name, ['--expose-gc'])
      const initial = await memoryAfterCalls(pair)
      let calls = 0
      return async () => {
        const { heapUsed, rss } = await memoryAfterCalls(pair)
        calls += CALLS_PER_ROUND
        const bytesPerCall = (heapUsed - initial.heapUsed) / calls
        return { rssMib: rss / MIB, heapMib: heapUsed / MIB, bytesPerCall }
      }
    },
  }
}

async function memoryAfterCalls({
  server,
  client,
}: Pair): Promise<{ heapUsed: number; rss: number }> {
  const failed = valueOf(await client.run('callTimes', CALLERS, CALLS_PER_ROUND), 'failed')
  if (failed > CALLS_PER_ROUND * FAILURE_RATIO_MAX) {
    throw new Error(`${failed} of ${CALLS_PER_ROUND} calls failed.`)
  }
  const [ofServer, ofClient] = [await server.run('memory'), await client.run('memory')]
  const total = (key: string): number => valueOf(ofServer, key) + valueOf(ofClient, key)
  return { heapUsed: total('heapUsed'), rss: total('rss') }
}
