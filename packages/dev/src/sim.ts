/**
 * `holdfast-dev/sim`: the services of a system, their real SQL, and a hostile world from a seed.
 *
 * The simulator knows no database engine; this door gives it PGlite in memory.
 */
import {
  shrink as shrinkWith,
  type Shrunk,
  type SimulateOptions,
  type SimulationResult,
  simulate as simulateWith,
  storyOf,
  type Violation,
} from './sim/index.ts'
import type { System } from 'holdfast/internal'
import { openPgliteMemory } from './pglite/index.ts'

export type {
  Allow,
  AllowedError,
  Check,
  Checks,
  FaultKind,
  ForeignEnvironment,
  ForeignProgram,
  Load,
  Look,
  Outcomes,
  PlainService,
  Scenario,
  SimulateOptions,
  SimulationResult,
  Struck,
  Violation,
  ViolationKind,
} from './sim/index.ts'

/**
 * Simulates the system with every seed. A seed that fails is run again, exactly, by `seeds: [seed]`.
 *
 * Assert that `violations` is empty. Besides the scenario's own checks, it lists handler failures that no
 * injected fault explains, and operations of the workload that produced no result in any seed.
 *
 * All seeds run in the calling process. Unlike `holdfast sim`, this function cannot confirm a violation in a fresh
 * process, so list packages that keep state in `isolated`.
 *
 * @throws HF_SIM_STALLED (effect none) if a run waits for 10 seconds without advancing or using CPU. Code that
 *   never returns to the event loop is reported on standard error, and the process exits with a non-zero status.
 *
 * @example
 * const { violations } = await simulate(market, {
 *   seeds: 200,
 *   load: (world) => world.many(20, (i) => world.client(orders).place({ orderId: `o${i}`, cents: 500 })),
 *   settled: { 'every order is paid once': async ({ sql }) => checkPayments(sql) },
 * })
 */
export async function simulate(
  system: System,
  options: SimulateOptions,
): Promise<SimulationResult> {
  return simulateWith(system, { ...options, postgres: openPgliteMemory })
}

/** The least that still fails, and what it says. */
export interface Explained extends Pick<
  Shrunk,
  'seed' | 'faults' | 'clients' | 'isMinimal' | 'runs' | 'token'
> {
  /** What is not true, what it took, and the edge to look at. */
  readonly story: readonly [string, string, string]
}

/**
 * Shrinks a violation that `simulate` found with the same options: to the faults and the clients that it
 * needs, in at most 80 runs. `isMinimal` is false if that budget ran out, and fewer faults may then be enough.
 * Returns `undefined` if the violation does not reproduce, and for a `no-result` violation, which concerns all seeds.
 */
export async function explain(
  system: System,
  options: SimulateOptions,
  violation: Violation,
): Promise<Explained | undefined> {
  if (violation.kind === 'no-result') return undefined
  const shrunk = await shrinkWith(system, { ...options, postgres: openPgliteMemory }, violation)
  if (shrunk === undefined) return undefined
  const { seed, faults, clients, isMinimal, runs, token } = shrunk
  return { seed, faults, clients, isMinimal, runs, token, story: storyOf(shrunk) }
}
