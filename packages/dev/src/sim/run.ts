/**
 * Runs one seed through its startup, fault and recovery phases.
 *
 * In the fault phase, the workload runs, faults are injected, and the `always` checks run after
 * commits. In the recovery phase, faults stop, links heal and crashed processes are restarted. A
 * live system then becomes quiescent within simulated minutes, and the final checks run.
 *
 * Invariants:
 *   U1. A run is determined by the seed, the system and the options. Equal runs have equal hashes.
 *   U2. A run terminates, because each phase is bounded in simulated time.
 *   U3. A run stops at its first violation, so the trace ends at the failure.
 */
import { durationMs, type System, type TelemetryEvent, type Network } from 'holdfast/internal'
import { SimulatedBroker } from './network/broker.ts'
import type { CheckFailure } from './invariants/invariants.ts'
import { randomFor } from './prng.ts'
import { collectFaultTargets } from './faults/fault-targets.ts'
import { DatabaseContext } from './database/server-clock.ts'
import { type Standby, createStandbys } from './database/standby.ts'
import { Faults } from './faults/fault.ts'
import { findConnectionLeak } from './monitors/connection-leaks.ts'
import { Monitors } from './monitors/monitors.ts'
import type { MonitorViolation } from './monitors/observed-message.ts'
import { ShutdownCheck } from './monitors/shutdown-leaks.ts'
import { PendingTasks, createWorkloadContext, describeWorkloadError } from './workload.ts'
import { InvariantScheduler } from './invariants/invariant-scheduler.ts'
import { startNemesis } from './faults/nemesis.ts'
import { SimulatedNetwork } from './network/network.ts'
import type { SeedResult, SimulateOptions, Violation, ViolationKind } from './options.ts'
import {
  buildCluster,
  type Cluster,
  type PreparedDatabase,
  type ClusterOptions,
} from './cluster.ts'
import { CLIENT, type Incarnation } from './process/process.ts'
import {
  allowedFaultKinds,
  describeContractMismatch,
  RollingDeploy,
} from './process/rolling-deploy.ts'
import {
  BOOT_MS_MAX,
  DEFAULT_DURATIONS,
  chooseIdlePeriodMs,
  STOP_MS_MAX,
  chooseFaultExtensionMs,
} from './time/phases.ts'
import { Scheduler } from './time/scheduler.ts'
import {
  type UnfinishedWork,
  findRemovedSubscriptions,
  findUnfinishedWork,
} from './invariants/liveness.ts'
import { Trace } from './trace.ts'
import { OperationLimiter } from './shrink/operation-limiter.ts'
import { HandlerFailures } from './verdict/handler-failures.ts'
import { WorkloadRecorder } from './verdict/workload-recorder.ts'

/**
 * Limits the events in the recovery phase, because code that retries without a delay would never
 * finish.
 */
const RECOVERY_EVENTS_MAX = 200_000

/**
 * The interval between quiescence checks, in milliseconds. If an open transaction prevents a check,
 * it is retried sooner, with exponential backoff.
 */
const QUIESCENCE_CHECK_MS = { interval: 200, retry: 7 }
/**
 * The minimum age of a stuck request, in milliseconds. A long poll can be in flight for 30 seconds.
 */
const STUCK_MS_MIN = 30_000

/** The simulation of one seed. */
export class Run {
  readonly #seed: number
  readonly #system: System
  readonly #options: SimulateOptions
  readonly #trace: Trace
  readonly #scheduler: Scheduler
  readonly #faults: Faults
  readonly #network: SimulatedNetwork
  readonly #monitors: Monitors
  readonly #broker: SimulatedBroker | undefined
  readonly #rollout: RollingDeploy
  readonly #cluster: Cluster
  readonly #invariants: InvariantScheduler
  readonly #standbys: readonly Standby[]
  readonly #violations: Violation[] = []
  readonly #limiter: OperationLimiter
  readonly #failures: HandlerFailures
  readonly #recorder: WorkloadRecorder
  readonly #pendingTasks = new PendingTasks()
  readonly #endUs: number
  /** The start of the fault phase. */
  #faultsStartedAtUs = 0
  #clients = 0
  #hasWorkloadReturned = false
  #isQuiescent = false

  constructor(
    seed: number,
    system: System,
    prepared: readonly PreparedDatabase[],
    options: SimulateOptions,
  ) {
    this.#seed = seed
    this.#system = system
    this.#options = options
    this.#limiter = new OperationLimiter(options.operationsMax ?? Infinity)
    this.#endUs = (options.untilMs ?? Infinity) * 1_000
    this.#trace = new Trace({ keepSteps: options.keepTrace === true })
    const scheduler = new Scheduler(seed, this.#trace)
    const faults = new Faults({
      seed,
      allowed: allowedFaultKinds(options),
      only: options.onlyFaults,
      plan: options.plan,
      onInject: (name) => scheduler.note('*', 'fault', name),
    })
    const { previousVersion, broker: brokerMode } = options
    this.#monitors = new Monitors({
      system,
      previousVersion,
      nowMs: () => scheduler.nowUs / 1_000,
      onViolation: (violation) => this.#reportMonitorViolation(violation),
    })
    const network = new SimulatedNetwork({ seed, scheduler, faults, monitor: this.#monitors })
    this.#rollout = new RollingDeploy(seed, scheduler, previousVersion)
    this.#scheduler = scheduler
    this.#faults = faults
    this.#network = network
    this.#broker =
      brokerMode &&
      new SimulatedBroker({ seed, scheduler, faults, monitor: this.#monitors, mode: brokerMode })
    const violate = (check: string, detail: string): void =>
      this.#reportViolation('handler', check, detail)
    this.#failures = new HandlerFailures({ system, options, faults, violate })
    this.#recorder = new WorkloadRecorder(system, this.#failures, () => this.#cluster.services)
    const observer = new DatabaseContext('observer', seed, scheduler)
    this.#cluster = buildCluster({
      ...options,
      seed,
      system,
      prepared,
      onTelemetry: (event) => this.#onTelemetry(event),
      rollout: this.#rollout,
      broker: this.#broker,
      scheduler,
      faults,
      network,
      onCommit: () => this.#invariants.markChanged(),
      surroundings: this.#createProcessHost(),
    })
    const { servers } = this.#cluster
    this.#invariants = new InvariantScheduler(options, { servers, observer, scheduler })
    const onPromote = (name: string): void => this.#onPromote(name)
    this.#standbys = createStandbys(options.standby ?? {}, { servers, scheduler, onPromote })
  }

  #createProcessHost(): ClusterOptions['surroundings'] {
    return {
      seed: this.#seed,
      scheduler: this.#scheduler,
      connectNetwork: (incarnation) => this.#connectNetwork(incarnation),
      onCrash: (incarnation) => {
        this.#network.onCrash(incarnation)
        this.#broker?.onCrash(incarnation)
        for (const server of this.#cluster.servers.values()) server.onCrash(incarnation)
      },
      // Omit the incarnation number, which changes during shrinking although the failure is the
      // same.
      onViolation: (kind, processName, detail) =>
        this.#reportViolation(
          kind,
          `${processName.replace(/#\d+$/, '')} ${PROCESS_CHECK_NAMES[kind]}`,
          detail,
        ),
    }
  }

  /** Runs the seed to completion. Call it only once. */
  async finish(): Promise<SeedResult> {
    if (await this.#boot()) {
      await this.#runFaultPhase()
      if (!this.#isPastTimeLimit) await this.#runRecoveryPhase()
      if (!this.#isPastTimeLimit) await this.#checkShutdown()
    }
    this.#tearDown()
    return {
      violations: this.#violations,
      simulatedMs: this.#scheduler.nowUs / 1_000,
      events: this.#scheduler.eventCount,
      hash: this.#trace.hash,
      faultsFired: this.#faults.fired,
      faultsSuppressed: [...this.#faults.suppressed],
      ...collectFaultTargets(
        this.#system,
        this.#cluster,
        this.#network,
        this.#broker !== undefined,
      ),
      reached: this.#invariants.reachability.reached,
      unreachedReasons: this.#invariants.reachability.unreachedReasons,
      trace: this.#trace.lines,
      steps: this.#trace.steps,
      injectionPoints: this.#faults.injectionPoints,
      operations: this.#limiter.count,
      outcomes: this.#recorder.outcomes,
      clients: this.#clients,
    }
  }

  #connectNetwork(incarnation: Incarnation): Network {
    const network = this.#network.connect(incarnation)
    const isWorkload = incarnation.process.name === CLIENT
    return isWorkload ? this.#recorder.watch(network) : this.#failures.watch(incarnation, network)
  }

  #onPromote(database: string): void {
    this.#monitors.onFailover(database)
    this.#invariants.markChanged()
  }

  /**
   * True once every client has finished or been stopped, including those that the workload did not
   * await.
   */
  get #isWorkloadFinished(): boolean {
    return this.#limiter.isClosed || (this.#hasWorkloadReturned && this.#pendingTasks.isEmpty)
  }

  #onTelemetry(event: TelemetryEvent): void {
    this.#options.onTelemetry?.(event)
    this.#monitors.onTelemetry(event)
    const detail = this.#options.previousVersion && describeContractMismatch(event)
    if (detail !== undefined) {
      this.#reportViolation('always', 'the two versions are compatible', detail)
    } else if (this.#violations.length === 0) this.#failures.observe(event)
  }

  async #boot(): Promise<boolean> {
    for (const process of [...this.#cluster.services, ...this.#cluster.stubs]) process.start()
    await this.#runUntil(BOOT_MS_MAX, () => this.#cluster.describeUnavailable().length === 0)
    const down = this.#cluster.describeUnavailable()
    if (down.length > 0 && !this.#isPastTimeLimit) {
      this.#reportViolation(
        'start',
        'every service starts when no faults are injected',
        down.join('; '),
      )
    }
    return this.#violations.length === 0
  }

  async #runFaultPhase(): Promise<void> {
    const { services, stubs } = this.#cluster
    this.#faultsStartedAtUs = this.#scheduler.nowUs
    this.#faults.begin()
    this.#rollout.begin(services)
    const client = this.#cluster.startClient(async (incarnation) => {
      const { world } = incarnation
      const { resolve } = this.#cluster
      const onTelemetry = this.#cluster.createTelemetryListener('client')
      try {
        const workloadDone = this.#options.workload(
          createWorkloadContext({
            system: this.#system,
            world,
            typedNetwork: this.#network.connect(incarnation),
            record: (operation, outcome) => this.#recorder.record(operation, outcome),
            resolve,
            onTelemetry,
            only: this.#options.onlyClients,
            limiter: this.#limiter,
            pendingTasks: this.#pendingTasks,
            onClientCount: (clients) => {
              this.#clients = Math.max(this.#clients, clients)
            },
          }),
        )
        this.#invariants.begin()
        await workloadDone
      } catch (error) {
        this.#reportViolation(
          'workload-error',
          'the workload does not throw',
          describeWorkloadError(error),
        )
      }
      this.#hasWorkloadReturned = true
    })
    const databases = [...this.#cluster.servers.values()].map(({ wallClock }) => wallClock)
    startNemesis({
      seed: this.#seed,
      scheduler: this.#scheduler,
      faults: this.#faults,
      network: this.#network,
      crashable: [...services, ...stubs],
      processes: [...services, ...stubs, client],
      clocks: [...services, ...stubs, client, ...databases],
      standbys: this.#standbys,
      replicas: this.#cluster.replicas,
    })
    const { faultDuration = DEFAULT_DURATIONS.faultDuration, plan } = this.#options
    await this.#runUntil(durationMs(faultDuration), () => this.#isWorkloadFinished)
    await this.#runUntil(chooseFaultExtensionMs(this.#seed, plan !== undefined), () => false)
  }

  async #runRecoveryPhase(): Promise<void> {
    this.#faults.heal()
    this.#network.links.heal()
    this.#scheduler.note('*', 'heal', `${this.#faults.fired.length} faults injected`)
    this.#rollout.finish(this.#cluster.services)
    for (const process of [...this.#cluster.services, ...this.#cluster.stubs]) process.start()
    const eventsMax = this.#scheduler.eventCount + RECOVERY_EVENTS_MAX
    const isDone = (): boolean => this.#isQuiescent || this.#scheduler.eventCount > eventsMax
    // Pending work is visible in Holdfast services, but unmodified programs need an idle period to
    // finish theirs.
    if (this.#options.programs !== undefined)
      await this.#runUntil(chooseIdlePeriodMs(this.#seed), isDone)
    this.#scheduleQuiescenceCheck()
    await this.#runUntil(
      durationMs(this.#options.recoveryTimeout ?? DEFAULT_DURATIONS.recoveryTimeout),
      isDone,
    )
    // A polling process may have a transaction open right now, so give it time to finish.
    await this.#runUntil(
      QUIESCENCE_CHECK_MS.interval,
      () => this.#findUnfinishedWork() !== undefined,
    )
    if (this.#violations.length > 0 || this.#isPastTimeLimit) return
    this.#checkLiveness()
    if (this.#violations.length > 0) return
    const failure = await this.#invariants.runFinal()
    if (failure !== undefined) this.#reportCheckFailure(failure.kind, failure)
  }

  /** Stops every service, as a deploy does, and checks for leaked resources. */
  async #checkShutdown(): Promise<void> {
    if (this.#violations.length > 0) return
    const { servers, services } = this.#cluster
    const wait = async (ms: number): Promise<void> => this.#runUntil(ms, () => false)
    const leak = await findConnectionLeak(services, servers, {
      sinceUs: this.#faultsStartedAtUs,
      wait,
    })
    if (leak !== undefined && !this.#isPastTimeLimit) return this.#reportMonitorViolation(leak)
    const resources = { scheduler: this.#scheduler, network: this.#network, servers }
    const shutdown = new ShutdownCheck(this.#cluster.listRunning(), resources)
    await this.#runUntil(STOP_MS_MAX, () => shutdown.isDone)
    const { violation } = shutdown
    if (violation !== undefined && !this.#isPastTimeLimit && this.#violations.length === 0)
      this.#reportMonitorViolation(violation)
  }

  /** Checks periodically whether the system is quiescent. */
  #scheduleQuiescenceCheck(blockedCount = 0): void {
    const { interval, retry } = QUIESCENCE_CHECK_MS
    const { nowUs } = this.#scheduler
    // Add jitter so that the check does not always coincide with a process that polls at a fixed
    // interval.
    const jitteredMs = interval * (0.75 + randomFor(this.#seed, 'check time', nowUs) / 2)
    const afterMs =
      blockedCount === 0 ? jitteredMs : Math.min(retry * 2 ** (blockedCount - 1), interval + retry)
    const run = async (): Promise<void> => {
      const remaining = this.#findUnfinishedWork()
      const isFinished = remaining?.pending.length === 0
      this.#isQuiescent = isFinished && (await this.#invariants.checkEventually())
      if (!this.#isQuiescent)
        this.#scheduleQuiescenceCheck(remaining === undefined ? blockedCount + 1 : 0)
    }
    this.#scheduler.at({ afterUs: afterMs * 1_000, label: 'check quiescence', run })
  }

  /** Returns the unfinished work. Requests count only if they started before `beforeUs`. */
  #findUnfinishedWork(beforeUs?: number): UnfinishedWork | undefined {
    const inFlight = [
      ...this.#standbys
        .filter((each) => each.isFailingOver)
        .map(({ name }) => `${name} is failing over`),
      ...(this.#broker?.pendingWork ?? []),
      ...this.#network.describeInFlight(beforeUs),
    ]
    const removed = findRemovedSubscriptions(this.#system, this.#options.previousVersion)
    return findUnfinishedWork(this.#cluster, inFlight, this.#isWorkloadFinished, removed)
  }

  #checkLiveness(): void {
    const cutoffUs = this.#scheduler.nowUs - STUCK_MS_MIN * 1_000
    const { pending, dead } = this.#findUnfinishedWork(cutoffUs) ?? {
      pending: ['an open transaction'],
      dead: [],
    }
    if (pending.length === 0 && dead.length === 0) return
    const check = 'all work finishes after the faults stop'
    this.#reportViolation('liveness', check, [...dead, ...pending].join('; '))
  }

  /** True once the run has reached `untilMs`. */
  get #isPastTimeLimit(): boolean {
    return this.#scheduler.nowUs >= this.#endUs
  }

  async #runUntil(withinMs: number, isDone: () => boolean): Promise<void> {
    await this.#scheduler.run({
      untilUs: Math.min(this.#scheduler.nowUs + withinMs * 1_000, this.#endUs),
      isDone: () => this.#violations.length > 0 || isDone(),
      afterEvent: () => (this.#invariants.hasDueChecks ? this.#runDueChecks() : undefined),
    })
  }

  async #runDueChecks(): Promise<void> {
    if (this.#violations.length > 0) return
    const failure = await this.#invariants.runDue()
    if (failure !== undefined) this.#reportCheckFailure('always', failure)
  }

  /**
   * Traces the check's queries before the violation, so that diagnosis can find the relevant
   * writes.
   */
  #reportCheckFailure(kind: ViolationKind, { check, detail, reads }: CheckFailure): void {
    for (const { database, text } of reads) this.#scheduler.note(`db:${database}`, 'read', text)
    this.#reportViolation(kind, check, detail)
  }

  #reportMonitorViolation({ edge, check, detail }: MonitorViolation): void {
    this.#reportViolation('builtin-invariant', check, detail, edge)
  }

  #reportViolation(kind: ViolationKind, check: string, detail: string, edge?: string): void {
    this.#scheduler.note('*', 'violation', `${kind}: ${check}: ${detail}`)
    this.#violations.push({
      seed: this.#seed,
      kind,
      check,
      detail,
      ...(edge === undefined ? {} : { edge }),
      atMs: this.#scheduler.nowUs / 1_000,
      faults: [...this.#faults.fired],
      ...(this.#options.plan === undefined ? {} : { plan: this.#options.plan }),
      ...(this.#trace.lines === undefined ? {} : { trace: this.#trace.lines }),
    })
  }

  /** Crashes all processes so that nothing from this run affects the next one. */
  #tearDown(): void {
    this.#faults.heal()
    for (const process of this.#cluster.processes) process.crash('end of run')
  }
}

const PROCESS_CHECK_NAMES = {
  uncaught: 'has no uncaught errors',
  'unsimulated-io': 'performs no unsimulated I/O',
}
