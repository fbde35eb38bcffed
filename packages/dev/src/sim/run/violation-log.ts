/**
 * Records the violations of one run, each with the faults and the trace that are needed to reproduce it.
 */
import type { CheckFailure } from '../checks/invariants/invariants.ts'
import type { Violation, ViolationKind } from '../checks/violation.ts'
import type { EngineLimits } from '../database/engine-limit.ts'
import type { DatabaseServer } from '../database/server.ts'
import type { Faults } from '../kernel/faults/fault.ts'
import type { MonitorViolation } from '../kernel/monitor.ts'
import type { Scheduler } from '../kernel/scheduler.ts'
import type { Trace } from '../kernel/trace.ts'
import type { RunOptions } from './options.ts'

/** The parts of a run that a violation describes. */
export interface ViolationSources {
  readonly seed: number
  readonly options: Pick<RunOptions, 'database' | 'plan'>
  readonly scheduler: Scheduler
  readonly trace: Trace
  readonly faults: Faults
  readonly engineLimits: EngineLimits
  readonly listServers: () => Iterable<DatabaseServer>
  /** Returns true if the run is to go on after such a violation, without reporting it. */
  readonly excuses: (kind: ViolationKind, detail: string) => boolean
}

/** The violations of one run. */
export class ViolationLog {
  readonly #sources: ViolationSources
  readonly #violations: Violation[] = []
  #isUnreliable = false

  constructor(sources: ViolationSources) {
    this.#sources = sources
  }

  get all(): readonly Violation[] {
    return this.#violations
  }

  get isEmpty(): boolean {
    return this.#violations.length === 0
  }

  /** True if a statement had an unreliable outcome before the first violation. */
  get isUnreliable(): boolean {
    return this.#isUnreliable
  }

  /** Records a violation and traces it, unless the run's observer excuses it. */
  report(
    kind: ViolationKind,
    check: string,
    detail: string,
    more: Pick<Violation, 'edge' | 'evidence'> = {},
  ): void {
    const { seed, options, scheduler, trace, faults, engineLimits } = this.#sources
    if (this.#sources.excuses(kind, detail)) return
    if (this.isEmpty) {
      for (const server of this.#sources.listServers()) server.checkStoredTimes()
      this.#isUnreliable = engineLimits.isUnreliable
    }
    scheduler.note('*', 'violation', `${kind}: ${check}: ${detail}`)
    this.#violations.push({
      seed,
      kind,
      check,
      detail,
      ...more,
      atMs: scheduler.nowUs / 1_000,
      faults: [...faults.fired],
      ...(options.database === 'postgres' ? { database: 'postgres' } : {}),
      ...(options.plan === undefined ? {} : { plan: options.plan }),
      ...(trace.lines === undefined ? {} : { trace: trace.lines }),
    })
  }

  /** Reports what a built-in monitor has found. */
  reportMonitor({ edge, check, detail }: MonitorViolation): void {
    this.report('builtin-invariant', check, detail, edge === undefined ? {} : { edge })
  }

  /**
   * Reports a failed check of the scenario. Its queries are traced before the violation, so that diagnosis can find
   * the relevant writes.
   */
  reportCheck(kind: ViolationKind, failure: CheckFailure): void {
    const { scheduler } = this.#sources
    const { check, detail, reads, passedAtUs, readsStubs } = failure
    for (const { database, text } of reads) scheduler.note(`db:${database}`, 'read', text)
    scheduler.note('*', 'check', check, () => ({ passedAtUs, readsStubs }))
    this.report(kind, check, detail)
  }
}
