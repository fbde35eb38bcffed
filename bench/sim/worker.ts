/** Runs the simulations of the `sim` benchmark. The sample index selects the seeds, so every run does the same work. */
import { scenario as bankScenario } from '../../examples/bank/bank.sim.ts'
import { banking } from '../../examples/bank/system.ts'
import { scenario as marketScenario } from '../../examples/market/market.sim.ts'
import { market } from '../../examples/market/system.ts'
import type { Sample } from '../method/benchmark.ts'
import { serve } from '../method/child.ts'
import { cpuUs } from '../method/usage.ts'
import { simulateMetered, sqlSeconds } from './metered.ts'

/** V8 needs several seconds to optimize PGlite's WebAssembly code. */
const WARM_UP_CPU_US = 15_000_000
/** Higher than any sample index, so that the warm-up uses different seeds. */
const WARM_UP_INDEX = 1_000
const BANK_SEEDS = 10

const commands = {
  market: (index = 0) =>
    measure([index], (seeds) => simulateMetered(market, seeds, marketScenario)),
  bank: (index = 0) =>
    measure(
      Array.from({ length: BANK_SEEDS }, (_, offset) => index * BANK_SEEDS + offset),
      (seeds) => simulateMetered(banking, seeds, bankScenario),
    ),
}

for (let index = WARM_UP_INDEX; cpuUs() < WARM_UP_CPU_US; index += 1) {
  await commands.market(index)
  await commands.bank(index)
}
serve(commands)

async function measure(
  seeds: readonly number[],
  simulate: (seeds: readonly number[]) => Promise<unknown>,
): Promise<Sample> {
  const [beforeUs, beforeSqlSeconds] = [cpuUs(), sqlSeconds()]
  await simulate(seeds)
  return {
    seeds: seeds.length,
    cpuSeconds: (cpuUs() - beforeUs) / 1_000_000,
    sqlSeconds: sqlSeconds() - beforeSqlSeconds,
  }
}
