/**
 * Runs one seed through its phases: startup, faults, recovery, the rebuild of projections, and shutdown.
 *
 * `assembly.ts` builds the parts of the run, and each phase has a file in `phases`.
 *
 * Invariants:
 *   seed-determines-the-run: A run is determined by the seed, the system and the options. Equal runs have equal hashes.
 *   every-run-terminates: A run terminates, because each phase is bounded (`run/recovery/recovery.ts`).
 */
import type { System } from 'holdfast/internal'
import type { Violation } from '../checks/violation.ts'
import type { PreparedDatabase } from '../cluster/prepared-database.ts'
import type { Workers } from '../cluster/workers.ts'
import type { Refusals } from '../features/workflows/refusals.ts'
import type { TraceStep } from '../kernel/trace.ts'
import { Assembly } from './assembly.ts'
import { collectFaultTargets } from './fault-targets.ts'
import type { RunOptions } from './options.ts'
import { runFaultPhase } from './phases/fault-phase.ts'
import type { PhaseContext } from './phases/phase-context.ts'
import { runRebuildPhase } from './phases/rebuild-phase.ts'
import { runRecoveryPhase } from './phases/recovery-phase.ts'
import { runShutdownPhase } from './phases/shutdown-phase.ts'
import { runStartupPhase } from './phases/startup-phase.ts'
import { Recovery } from './recovery/recovery.ts'
import type { SeedResult } from './results.ts'
import { RunLoop } from './run-loop.ts'
import { RunningWorkload } from './running-workload.ts'

/** A program may listen first, and start its worker when it has connected to its database. */
const LATE_WORKER_MS = 1_000

/** Shorter than the delay after which a process that has exited is restarted, in ms. */
const DISCONNECT_MS = 400

/** The simulation of one seed. */
export class Run {
  readonly #context: PhaseContext

  constructor(
    seed: number,
    system: System,
    prepared: readonly PreparedDatabase[],
    options: RunOptions & { readonly refusals?: Refusals },
  ) {
    const assembly = new Assembly(seed, system, prepared, options)
    const workload = new RunningWorkload(assembly)
    const recovery = new Recovery({
      seed,
      scheduler: assembly.scheduler,
      servers: assembly.cluster.servers,
      timers: assembly.timers,
      options,
      findUnfinishedWork: () => assembly.findUnfinishedWork(),
      workloadState: () => workload.state,
      checkEventually: async () => assembly.invariants.checkEventually(),
    })
    this.#context = { assembly, loop: new RunLoop(assembly), workload, recovery }
  }

  /** Runs the seed to completion. Call it only once. */
  async finish(): Promise<SeedResult> {
    const context = this.#context
    const { assembly, loop } = context
    let writesAtStart = 0
    if (await runStartupPhase(context)) {
      const faultsStartedAtUs = assembly.scheduler.nowUs
      writesAtStart = assembly.writes
      await runFaultPhase(context)
      if (!loop.isPastTimeLimit) await runRecoveryPhase(context)
      if (!loop.isOver) await runRebuildPhase(context)
      if (!loop.isPastTimeLimit) await runShutdownPhase(context, faultsStartedAtUs)
    }
    assembly.tearDown()
    assembly.options.signal?.throwIfAborted()
    return this.#collectResult(writesAtStart)
  }

  /** Runs only the processes, without faults or a workload. Call it instead of `finish`. */
  async runProcesses(
    withinMs: number,
    isDone: () => boolean,
  ): Promise<{ readonly violations: readonly Violation[]; readonly steps: readonly TraceStep[] }> {
    const { assembly, loop } = this.#context
    for (const process of assembly.cluster.services) process.start()
    await loop.runUntil(withinMs, isDone)
    assembly.tearDown()
    // The database notices that the connections have closed, and ends their sessions.
    await loop.runUntil(DISCONNECT_MS, () => false)
    return { violations: assembly.violations.all, steps: assembly.trace.steps ?? [] }
  }

  /** Only starts the processes, and returns their workers unless one cannot start. Call it instead of `finish`. */
  async findWorkers(): Promise<Workers | undefined> {
    const { assembly, loop } = this.#context
    const hasStarted = await runStartupPhase(this.#context)
    await loop.runUntil(LATE_WORKER_MS, () => false)
    assembly.tearDown()
    return hasStarted ? assembly.workers : undefined
  }

  #collectResult(writesAtStart: number): SeedResult {
    const { assembly, workload } = this.#context
    const { scheduler, trace, faults, invariants, violations } = assembly
    return {
      violations: violations.isUnreliable ? [] : violations.all,
      unconfirmed: violations.isUnreliable ? violations.all.slice(0, 1) : [],
      engineLimits: assembly.engineLimits.list,
      simulatedMs: scheduler.nowUs / 1_000,
      events: scheduler.eventCount,
      hash: trace.hash,
      faultsFired: faults.fired,
      faultsSuppressed: [...faults.suppressed],
      ...collectFaultTargets(
        assembly.system,
        { ...assembly.cluster, features: assembly.features },
        assembly.network,
        assembly.broker !== undefined,
      ),
      reached: invariants.reachability.reached,
      unreachedReasons: invariants.reachability.unreachedReasons,
      trace: trace.lines,
      steps: trace.steps,
      injectionPoints: faults.injectionPoints,
      operations: assembly.limiter.count,
      outcomes: assembly.recorder.outcomes,
      writes: assembly.writes - writesAtStart,
      clients: workload.clients,
      workflows: assembly.workflows.coverage,
      jobs: assembly.jobs.coverage,
    }
  }
}
