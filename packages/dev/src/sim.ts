/**
 * `holdfast-dev/sim` runs a system's services and their real SQL under faults that are derived from
 * a seed.
 *
 * The simulator does not depend on a database engine. This entry point supplies in-memory PGlite.
 */
import {
  shrink as shrinkWith,
  type ShrinkResult,
  type SimulateOptions,
  type SimulationResult,
  simulate as simulateWith,
  summarizeFailure,
  type Violation,
} from './sim/index.ts'
import type { System } from 'holdfast/internal'
import { openPgliteMemory } from './pglite/index.ts'

export type {
  Allow,
  AllowedError,
  Check,
  Checks,
  EngineLimit,
  Exercised,
  FaultKind,
  GeneratedUser,
  GenerateOptions,
  CustomServer,
  CustomServerContext,
  OverrideOptions,
  WorkloadContext,
  CheckContext,
  Outcomes,
  LaunchOptions,
  Program,
  SetupScript,
  Scenario,
  SimulateOptions,
  SimulationResult,
  FaultCoverage,
  CaseCoverage,
  JobCase,
  JobCommitCoverage,
  WorkflowCase,
  WorkflowCoverage,
  WorkflowStepCoverage,
  Violation,
  ViolationKind,
} from './sim/index.ts'

/**
 * Simulates the system once for each seed. To reproduce a failing run exactly, pass `seeds:
 * [seed]`, and the violation's `sequence` if the workload was generated.
 *
 * Assert that `violations` is empty. Besides the scenario's own checks, it lists handler failures
 * that no injected fault explains, and operations of the workload that produced no result in any
 * seed.
 *
 * All seeds run in the calling process. Unlike `holdfast sim`, this function cannot confirm a
 * violation in a fresh process, so list packages that keep state in `isolatedPackages`.
 *
 * @throws HF_SIM_STALLED (effect none) if a run waits for 10 seconds without advancing or using
 *   CPU. Code that never returns to the event loop is reported on standard error, and the process
 *   exits with a non-zero status.
 *
 * @example
 * const { violations } = await simulate(market, {
 *   seeds: 200,
 *   workload: (world) =>
 *     world.concurrently(20, (i) => world.client(orders).place({ orderId: `o${i}`, cents: 500 })),
 *   finally: { 'every order is paid once': async ({ sql }) => checkPayments(sql) },
 * })
 */
export async function simulate(
  system: System,
  options: SimulateOptions,
): Promise<SimulationResult> {
  return simulateWith(system, { ...options, postgres: openPgliteMemory })
}

/** The smallest run found that still fails, with a summary of the failure. */
export interface Explained extends Pick<
  ShrinkResult,
  'seed' | 'faults' | 'clients' | 'isMinimal' | 'runs' | 'token'
> {
  /** Three lines: what failed, what is needed to reproduce it, and where to look for the cause. */
  readonly summary: readonly [string, string, string]
}

/**
 * Shrinks a violation to the faults and clients that are needed to reproduce it, in at most 80
 * runs. Pass the same options as to `simulate`. If that budget runs out, `isMinimal` is false and
 * fewer faults may be enough.
 *
 * Returns `undefined` if the violation does not reproduce, and for a `no-result` violation, which
 * concerns all seeds.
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
  return { seed, faults, clients, isMinimal, runs, token, summary: summarizeFailure(shrunk) }
}
export {
  readEvents,
  type ServerSentEvent,
  signWebhook,
  SIMULATED_WEBHOOK_SECRET,
  type WebhookToSign,
} from './sim/index.ts'
