/**
 * `sim`: how fast the simulator runs the market and bank examples with all faults enabled.
 *
 * No other library simulates services together with their SQL, so there are no peers. The baseline runs the same seeds
 * and counts only the time spent inside PGlite.
 */
import { type Benchmark, type Role, type Subject, valueOf } from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'

const WORKER = new URL('./worker.ts', import.meta.url)

/** The benchmark of the simulator. */
export const sim: Benchmark = {
  description: 'simulations of the example systems with all faults enabled',
  metrics: [
    { name: 'market', unit: 'seeds of the market per CPU second', better: 'higher' },
    { name: 'bank', unit: 'seeds of the bank per CPU second', better: 'higher' },
  ],
  samplesPerRound: 3,
  usesPeers: false,
  subjects: [
    subject('PGlite only', 'baseline', 'sqlSeconds'),
    subject('holdfast', 'other', 'cpuSeconds'),
  ],
}

function subject(name: string, role: Role, clock: 'sqlSeconds' | 'cpuSeconds'): Subject {
  return {
    name,
    role,
    async start(resources) {
      const child = await startChild(resources, WORKER, [], ['--no-memory-reducer'])
      const seedsPerSecond = async (example: string, index: number): Promise<number> => {
        const result = await child.run(example, index)
        return valueOf(result, 'seeds') / valueOf(result, clock)
      }
      let index = 0
      return async () => {
        index += 1
        return {
          market: await seedsPerSecond('market', index),
          bank: await seedsPerSecond('bank', index),
        }
      }
    },
  }
}
