/**
 * Simulates the small system with given seeds. When run as a script, it prints the trace hash.
 */
import { argv } from 'node:process'
import { simulate, type SimulationResult } from 'holdfast-dev/sim'
import { bank, smallSystem } from './small-system.ts'

/** Optional additions to the scenario. */
interface Variant {
  /** Adds an invariant that is certain to fail. */
  readonly hasFailingInvariant?: boolean
  /** Runs several instances of each service, with CPU costs. */
  readonly isMultiInstance?: boolean
}

const MULTI_INSTANCE = {
  instances: { bank: 3, audit: 2 },
  cpu: { bank: '5ms', audit: '20ms' },
} as const

/** Simulates ten deposits with every kind of fault enabled. */
export async function runForHash(
  seeds: readonly number[],
  { hasFailingInvariant = false, isMultiInstance = false }: Variant = {},
): Promise<SimulationResult> {
  return simulate(smallSystem, {
    seeds,
    keepTrace: hasFailingInvariant,
    ...(isMultiInstance && MULTI_INSTANCE),
    workload: async (world) => {
      const client = world.client(bank)
      await world.concurrently(10, async (index) => {
        await client.deposit({ id: `d${index}`, cents: 1 + world.random.integer(100) })
      })
    },
    always: hasFailingInvariant
      ? {
          'nothing is ever deposited': async ({ sql }) =>
            (await sql('bank')`select 1 from deposit`).length === 0,
        }
      : {},
  })
}

if (import.meta.main) {
  const [, , seeds = ''] = argv
  console.log((await runForHash(seeds.split(',').map(Number), { isMultiInstance: true })).traceHash)
}
