/**
 * `holdfast-dev/sim` runs a system's services and their real SQL under faults that are derived from
 * a seed.
 *
 * The simulator does not depend on a database engine. This entry point supplies in-memory PGlite.
 */
import { fileURLToPath } from 'node:url'
import {
  createSweeper,
  formatProgress,
  formatSweep,
  type SweepProgress,
  runSweep,
  type Scenario,
  type SweepResult,
  validateScenario,
  shrink as shrinkWith,
  type ShrinkResult,
  type SimulateOptions,
  type SimulationResult,
  simulate as simulateWith,
  summarizeFailure,
  type Violation,
} from './sim/index.ts'
import {
  assertKnownOptions,
  nodeClock,
  print,
  type System,
  system as declareSystem,
} from 'holdfast/internal'
import { openPgliteMemory } from './pglite/index.ts'

export type {
  Allow,
  AllowedError,
  Check,
  Checks,
  EngineLimit,
  FaultKind,
  Finding,
  Flow,
  FlowContext,
  FlowRequestInit,
  SweepResult,
  Vendor,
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

/** The options of `sweep`. */
export interface SweepOptions {
  /** Also fails if something was not checked, such as an operation that has never succeeded. @defaultValue false */
  readonly strict?: boolean
  /** If false, the sweep ends with its first finding. @defaultValue true */
  readonly keepGoing?: boolean
  /** Sweeps only the flows whose names contain this text. @defaultValue all flows */
  readonly flow?: string
  /** The token of a finding. Only that run is repeated. @defaultValue none */
  readonly replay?: string
  /** Ends the sweep, which then fails and says how far it has come. @defaultValue none */
  readonly signal?: AbortSignal
}

/**
 * Repeats each flow of a scenario with one disturbance at a time: a crash, a lost response and an outage at each commit
 * and vendor call, with and without a retry by the client, each request twice and while other work is held, each
 * webhook late and overtaken, each step failing or canceled, and a deploy.
 * After the last timer, the rows and the effects at vendors must be those of an undisturbed run, as in Line-Up
 * (Burckhardt et al., PLDI 2010). It prints what it has checked (docs/sweep/README.md).
 *
 * @param target - The path or URL of a `*.sim.ts` file, which is swept on all cores, or a scenario, which is swept in
 *   this process. A scenario for services also names their `system`.
 * @throws Error with the report as its message, and the `SweepResult` as its `result`, if there is a finding.
 *   HF_CONFIG_INVALID (effect none) if the scenario is invalid or has no flow.
 * @example
 * await sweep(new URL('payouts.sim.ts', import.meta.url))
 * @experimental This API can change in any minor version.
 */
export async function sweep(
  target: URL | string | (Scenario & { readonly system?: System }),
  options: SweepOptions = {},
): Promise<SweepResult> {
  assertKnownOptions('sweep', options, ['strict', 'keepGoing', 'flow', 'replay', 'signal'])
  const control = { ...options, onProgress: createProgressPrinter() }
  const result = await (typeof target === 'string' || 'href' in target
    ? sweepFile(target, control)
    : sweepScenario(target, control))
  const report = formatSweep(result, (token) => `sweep(…, { replay: '${token}' })`)
  const needsAll = options.strict === true || options.signal?.aborted === true
  // A test runner would print an enumerable property after the report.
  if (result.findings.length > 0 || (needsAll && result.unchecked.length > 0))
    throw Object.defineProperty(new Error(`The sweep has failed.\n\n${report}`), 'result', {
      value: result,
    })
  print(report)
  return result
}

const PROGRESS_MS = 15_000

function createProgressPrinter(): (progress: SweepProgress) => void {
  const startedMs = nodeClock.monotonicMs()
  let printedMs = startedMs
  return (progress) => {
    if (nodeClock.monotonicMs() - printedMs < PROGRESS_MS) return
    printedMs = nodeClock.monotonicMs()
    print(formatProgress(progress, printedMs - startedMs))
  }
}

async function sweepFile(file: URL | string, options: SweepOptions): Promise<SweepResult> {
  const { sweepInWorkers } = await import('./cli/index.ts')
  return sweepInWorkers(
    { path: typeof file === 'string' ? file : fileURLToPath(file.href) },
    options,
  )
}

async function sweepScenario(
  {
    system = declareSystem('app', { services: [] }),
    ...scenario
  }: Scenario & { readonly system?: System },
  options: SweepOptions,
): Promise<SweepResult> {
  validateScenario(scenario)
  return runSweep(
    [createSweeper(system, { ...scenario, postgres: openPgliteMemory }, options.signal)],
    options,
  )
}

/**
 * Simulates the system once for each seed. To reproduce a failing run exactly, pass `seeds:
 * [seed]`.
 *
 * Assert that `violations` is empty. Besides the scenario's own checks, it lists handler failures
 * that no injected fault explains, and operations of the workload that produced no result in any
 * seed.
 *
 * All seeds run in the calling process. Unlike `holdfast sim`, this function cannot confirm a
 * violation in a fresh process, so list packages that keep state in `isolatedPackages`.
 *
 * @throws HF_CONFIG_INVALID (effect none) if the options are invalid or have no `workload`.
 *   HF_SIM_STALLED (effect none) if a run waits for 10 seconds without advancing or using CPU. Code
 *   that never returns to the event loop is reported on standard error, and the process exits with
 *   a non-zero status.
 *
 * @example
 * const { violations } = await simulate(market, {
 *   seeds: 200,
 *   workload: (world) =>
 *     world.concurrently(20, (i) => world.client(orders).place({ orderId: `o${i}`, cents: 500 })),
 *   finally: { 'every order is paid once': async ({ sql }) => checkPayments(sql) },
 * })
 * @experimental This API can change in any minor version.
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
 * @experimental This API can change in any minor version.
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
