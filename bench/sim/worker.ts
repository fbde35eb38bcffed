/**
 * One workload of the simulation bench in its process. Argument: its name.
 *
 * Invariant M1: windows have numbers, and a number says which seeds are run: so every run, and every process of one,
 * does the same work.
 */
import { scenario } from '../../examples/market/market.sim.ts'
import { market } from '../../examples/market/system.ts'
import type { Sample } from '../method/bench.ts'
import { serve } from '../method/child.ts'
import { cpuUs } from '../method/cpu.ts'
import { bankRuns, restores, simulatedStatements, sixServices } from './databases.ts'
import { flawless, sqlSeconds } from './metered.ts'
import { quietSeed } from './quiet.ts'

/** A hunt lasts for minutes, and its code is compiled in the first seconds of CPU. */
const WARM_UP_SECONDS = 12
/** No window has them. */
const WARM_UP_SEEDS = 1_000

/** Each says what it has done. */
const workloads: Readonly<Record<string, (seed: number) => Promise<Sample>>> = {
  market: async (seed) => ({ ...(await flawless(market, [seed], scenario)), seeds: 1 }),
  quiet: quietSeed,
  statements: simulatedStatements,
  bank: bankRuns,
  six: sixServices,
  restore: restores,
}

const work = workloads[process.argv[2] ?? '']
if (work === undefined) throw new Error(`there are ${Object.keys(workloads).join(', ')}`)

// oxlint-disable-next-line no-await-in-loop -- one seed after the other.
for (let seed = WARM_UP_SEEDS; cpuUs() < WARM_UP_SECONDS * 1_000_000; seed += 1) await work(seed)

serve({
  async window(number = 0) {
    const [beforeUs, beforeSql, startedMs] = [cpuUs(), sqlSeconds(), performance.now()]
    return {
      ...(await work(number)),
      cpuSeconds: (cpuUs() - beforeUs) / 1_000_000,
      sqlSeconds: sqlSeconds() - beforeSql,
      wallSeconds: (performance.now() - startedMs) / 1_000,
    }
  },
})
