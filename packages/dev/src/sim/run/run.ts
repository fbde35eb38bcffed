/**
 * Runs one seed through its startup, fault and recovery phases.
 *
 * In the fault phase, the workload runs, faults are injected, and the `always` checks run after
 * commits. In the recovery phase, faults stop, links heal and crashed processes are restarted. A
 * live system then becomes quiescent within simulated minutes, and the final checks run. If it
 * only waits for a distant timer, the idle time is skipped, a short fault window opens around the
 * timer, and recovery starts again.
 *
 * Invariants:
 *   seed-determines-the-run: A run is determined by the seed, the system and the options. Equal runs have equal hashes.
 *   every-run-terminates: A run terminates, because each phase is bounded (`run/recovery/recovery.ts`).
 *   first-violation-stops-the-run: A run stops at its first violation, so the trace ends at the failure.
 */
import {
  durationMs,
  type EventRoute,
  type System,
  type TelemetryEvent,
  type Network,
} from 'holdfast/internal'
import { SimulatedBroker } from '../network/broker.ts'
import {
  type CheckedDatabase,
  type CheckFailure,
  createSqlFunction,
} from '../checks/invariants/invariants.ts'
import { collectFaultTargets } from './fault-targets.ts'
import { EngineLimits } from '../database/engine-limit.ts'
import type { DatabaseServer } from '../database/server.ts'
import { DatabaseContext } from '../database/server-clock.ts'
import { type Standby, createStandbys } from '../database/standby.ts'
import { Faults } from '../kernel/faults/fault.ts'
import { findConnectionLeak } from '../checks/monitors/connection-leaks.ts'
import { Monitors } from '../checks/monitors/monitors.ts'
import type { MonitorViolation } from '../kernel/monitor.ts'
import { ShutdownCheck } from '../checks/monitors/shutdown-leaks.ts'
import { PendingTasks, createWorkloadContext, describeWorkloadError } from '../cluster/workload.ts'
import { InvariantScheduler } from '../checks/invariants/invariant-scheduler.ts'
import { startNemesis } from '../cluster/nemesis.ts'
import { SimulatedNetwork } from '../network/network.ts'
import type { RunOptions } from './options.ts'
import type { SeedResult } from './results.ts'
import { STARTS_WITHOUT_FAULTS, type Violation, type ViolationKind } from '../checks/violation.ts'
import { buildCluster, type Cluster, type ClusterOptions } from '../cluster/cluster.ts'
import type { PreparedDatabase } from '../cluster/prepared-database.ts'
import { CLIENT, type Incarnation } from '../kernel/process.ts'
import {
  allowedFaultKinds,
  describeContractMismatch,
  hasPreviousRelease,
  RollingDeploy,
} from '../cluster/rolling-deploy.ts'
import {
  BOOT_MS_MAX,
  DEFAULT_DURATIONS,
  chooseIdlePeriodMs,
  STOP_MS_MAX,
  chooseFaultExtensionMs,
  FAULTS_AFTER_TIMER_MS,
  FAULTS_WHILE_ASLEEP_MS,
  hasFaultWindow,
} from './phases/durations.ts'
import { DurableTimers } from './recovery/durable-timers.ts'
import { isLongOneShot } from './recovery/idle-time.ts'
import { QUIESCENCE_CHECK_MS, Recovery } from './recovery/recovery.ts'
import { Scheduler } from '../kernel/scheduler.ts'
import {
  type UnfinishedWork,
  findRemovedSubscriptions,
  findUnfinishedWork,
} from '../checks/invariants/liveness.ts'
import { JobTester } from '../features/jobs/job-tester.ts'
import { RunningJobs } from '../features/jobs/running-jobs.ts'
import { retryParkedWork } from '../features/parked-work.ts'
import { ReadReplicas } from '../features/replicas/read-replicas.ts'
import type { Refusals } from '../features/workflows/refusals.ts'
import { WorkflowTester } from '../features/workflows/workflow-tester.ts'
import { Shards } from '../features/shards/shards.ts'
import type { SimulatedFeature } from '../features/simulated-feature.ts'
import { type TraceStep, Trace } from '../kernel/trace.ts'
import { RunningStubs } from '../cluster/external-stub.ts'
import { OperationLimiter } from '../cluster/operation-limiter.ts'
import { HandlerFailures } from '../checks/verdict/handler-failures.ts'
import { findStartupRace } from '../checks/verdict/startup-races.ts'
import { WorkloadRecorder } from '../checks/verdict/workload-recorder.ts'
import { RebuildCheck } from '../features/projections/rebuild-check.ts'
import type { RunControls, RunObserver } from './driver.ts'
import { createOverrider, createQuerier, createWorkClient } from '../cluster/direct-access.ts'
import { Workers } from '../cluster/workers.ts'

/**
 * The minimum age of a stuck request, in milliseconds. A long poll can be in flight for 30 seconds.
 */
const STUCK_MS_MIN = 30_000

/** How often the fault phase checks whether the workload is asleep, in microseconds. */
const SLEEP_CHECK_US = 1_000_000

/** A process that has exited this many times during startup is not going to start. */
const STARTS_MAX = 10

/** A program may listen first, and start its worker when it has connected to its database. */
const LATE_WORKER_MS = 1_000

/** Shorter than the delay after which a process that has exited is restarted, in ms. */
const DISCONNECT_MS = 400

/** The time that one rebuild of a projection may take, in ms. */
const REBUILD_MS_MAX = 60_000

/** The simulation of one seed. */
export class Run {
  readonly #seed: number
  readonly #system: System
  readonly #workers: Workers
  readonly #options: RunOptions
  readonly #trace: Trace
  readonly #scheduler: Scheduler
  readonly #faults: Faults
  readonly #network: SimulatedNetwork
  readonly #monitors: Monitors
  readonly #broker: SimulatedBroker | undefined
  readonly #rollout: RollingDeploy
  readonly #stubs: RunningStubs
  readonly #cluster: Cluster
  readonly #invariants: InvariantScheduler
  readonly #features: readonly SimulatedFeature[]
  readonly #standbys: readonly Standby[]
  readonly #violations: Violation[] = []
  readonly #limiter: OperationLimiter
  readonly #failures: HandlerFailures
  readonly #workflows: WorkflowTester
  readonly #jobs: JobTester
  readonly #runningJobs: RunningJobs
  readonly #recorder: WorkloadRecorder
  readonly #pendingTasks = new PendingTasks()
  readonly #rebuilds = new RebuildCheck()
  readonly #timers: DurableTimers
  #observer: RunObserver | undefined
  #endUs: number
  #writesAtStart = 0
  #hasDeployed = false
  readonly #recovery: Recovery
  readonly #removedSubscriptions: readonly EventRoute[]
  /** The start of the fault phase. */
  #faultsStartedAtUs = 0
  #clients = 0
  readonly #engineLimits = new EngineLimits()
  /** True if a statement had an unreliable outcome before the first violation. */
  #isUnreliable = false
  #hasWorkloadReturned = false

  constructor(
    seed: number,
    system: System,
    prepared: readonly PreparedDatabase[],
    options: RunOptions & { readonly refusals?: Refusals },
  ) {
    this.#seed = seed
    this.#system = system
    this.#workers = new Workers(system, prepared)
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
    this.#network = this.#createNetwork(scheduler, faults)
    this.#rollout = new RollingDeploy(seed, scheduler, options)
    this.#scheduler = scheduler
    this.#faults = faults
    this.#broker =
      brokerMode &&
      new SimulatedBroker({ seed, scheduler, faults, monitor: this.#monitors, mode: brokerMode })
    this.#failures = this.#createHandlerFailures()
    this.#recorder = new WorkloadRecorder(system, this.#failures, () => this.#cluster.services)
    this.#workflows = this.#createWorkflowTester(options.refusals)
    this.#jobs = this.#createJobTester()
    this.#runningJobs = new RunningJobs(scheduler)
    this.#features = this.#createFeatures()
    this.#stubs = new RunningStubs(
      system,
      options.stubs,
      (name, hashState) => {
        scheduler.note(name, 'stub', 'handled a request', () => ({ stateHash: hashState() }))
        this.#invariants.markChanged()
      },
      options.vendors,
    )
    this.#cluster = this.#buildCluster(prepared)
    const { servers } = this.#cluster
    this.#invariants = this.#createInvariantScheduler()
    const onPromote = (name: string): void => this.#onPromote(name)
    this.#standbys = createStandbys(options.standby ?? {}, { servers, scheduler, onPromote })
    this.#removedSubscriptions = findRemovedSubscriptions(system, previousVersion)
    this.#timers = new DurableTimers(
      servers,
      this.#removedSubscriptions,
      this.#workers.system,
      this.#runningJobs,
    )
    this.#recovery = this.#createRecovery()
  }

  #buildCluster(prepared: readonly PreparedDatabase[]): Cluster {
    return buildCluster({
      ...this.#options,
      runningStubs: this.#stubs,
      seed: this.#seed,
      system: this.#system,
      prepared,
      onTelemetry: (event) => this.#onTelemetry(event),
      rollout: this.#rollout,
      onWorker: (server, worker) => {
        server.service = worker.name
        this.#workers.add(server.name, worker)
      },
      features: this.#features,
      broker: this.#broker,
      scheduler: this.#scheduler,
      faults: this.#faults,
      network: this.#network,
      onCommit: () => this.#invariants.markChanged(),
      engineLimits: this.#engineLimits,
      onFencingViolation: (violation) => this.#reportMonitorViolation(violation),
      surroundings: this.#createProcessHost(),
    })
  }

  #createHandlerFailures(): HandlerFailures {
    return new HandlerFailures({
      system: this.#workers.system,
      options: this.#options,
      faults: this.#faults,
      violate: (check, detail) => this.#reportViolation('handler', check, detail),
      limits: this.#engineLimits,
    })
  }

  /** The databases that checks can read. */
  get #databases(): ReadonlyMap<string, CheckedDatabase> {
    return new Map([
      ...this.#cluster.servers,
      ...this.#features.flatMap((each) => each.views ?? []),
    ])
  }

  get #writes(): number {
    return [...this.#cluster.servers.values()].reduce(
      (sum, { writes }) => sum + writes,
      this.#stubs.requests,
    )
  }

  #createInvariantScheduler(): InvariantScheduler {
    return new InvariantScheduler(this.#options, {
      servers: this.#databases,
      stubs: this.#stubs,
      observer: new DatabaseContext('observer', this.#seed, this.#scheduler),
      scheduler: this.#scheduler,
    })
  }

  #createNetwork(scheduler: Scheduler, faults: Faults): SimulatedNetwork {
    return new SimulatedNetwork({
      seed: this.#seed,
      scheduler,
      faults,
      monitor: this.#monitors,
      intercept: (routed) => {
        const ofWorkflows = this.#workflows.intercept(routed)
        return this.#observer?.intercept(routed, ofWorkflows) ?? ofWorkflows
      },
    })
  }

  /** If the final checks of several features fail, the first in this list is reported. */
  #createFeatures(): readonly SimulatedFeature[] {
    const { allow, replicaCount, replicas } = this.#options
    const run = {
      seed: this.#seed,
      system: this.#system,
      scheduler: this.#scheduler,
      faults: this.#faults,
    }
    return [
      this.#workflows,
      new Shards({
        ...run,
        allow,
        limits: this.#engineLimits,
        onViolation: (kind, check, detail) => {
          if (this.#violations.length === 0) this.#reportViolation(kind, check, detail)
        },
      }),
      new ReadReplicas({
        ...run,
        replicaCount,
        replicas,
        onViolation: (violation) => {
          if (this.#violations.length === 0) this.#reportMonitorViolation(violation)
        },
      }),
      this.#jobs,
      this.#rebuilds,
      retryParkedWork(this.#scheduler, (service) => this.#findDatabases(service)),
    ]
  }

  #findDatabases(service: string): readonly DatabaseServer[] {
    return [...this.#cluster.servers.values()].filter((each) => each.service === service)
  }

  #createJobTester(): JobTester {
    return new JobTester({
      seed: this.#seed,
      system: this.#workers.system,
      scheduler: this.#scheduler,
      faults: this.#faults,
      allowed: allowedFaultKinds(this.#options),
      mustComplete: (service, job) => this.#workflows.mustComplete(service, job),
      findDatabases: (service) => this.#findDatabases(service),
    })
  }

  #createWorkflowTester(refusals: Refusals = new Map()): WorkflowTester {
    const { system } = this.#workers
    const { previousVersion = system, allow } = this.#options
    return new WorkflowTester({
      seed: this.#seed,
      system,
      systems: hasPreviousRelease(this.#options) ? [system, previousVersion] : [system],
      allowed: allowedFaultKinds(this.#options),
      neverRefused: allow?.neverRefused ?? [],
      refusals,
      scheduler: this.#scheduler,
      faults: this.#faults,
      findDatabases: (service) => this.#findDatabases(service),
      violate: (check, detail) => {
        if (this.#violations.length === 0) this.#reportViolation('workflow', check, detail)
      },
    })
  }

  #createRecovery(): Recovery {
    const { servers } = this.#cluster
    return new Recovery({
      seed: this.#seed,
      scheduler: this.#scheduler,
      servers,
      timers: this.#timers,
      options: this.#options,
      findUnfinishedWork: () => this.#findUnfinishedWork(),
      workloadState: () => this.#workloadState,
      checkEventually: async () => this.#invariants.checkEventually(),
    })
  }

  #createProcessHost(): ClusterOptions['surroundings'] {
    return {
      seed: this.#seed,
      scheduler: this.#scheduler,
      connectNetwork: (incarnation) => this.#connectNetwork(incarnation),
      onCrash: (incarnation) => {
        this.#checkExit(incarnation)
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
      if (!this.#isOver) await this.#checkProjections()
      if (!this.#isPastTimeLimit) await this.#checkShutdown()
    }
    this.#tearDown()
    this.#options.signal?.throwIfAborted()
    return {
      violations: this.#isUnreliable ? [] : this.#violations,
      unconfirmed: this.#isUnreliable ? this.#violations.slice(0, 1) : [],
      engineLimits: this.#engineLimits.list,
      simulatedMs: this.#scheduler.nowUs / 1_000,
      events: this.#scheduler.eventCount,
      hash: this.#trace.hash,
      faultsFired: this.#faults.fired,
      faultsSuppressed: [...this.#faults.suppressed],
      ...collectFaultTargets(
        this.#system,
        { ...this.#cluster, features: this.#features },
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
      writes: this.#writes - this.#writesAtStart,
      clients: this.#clients,
      workflows: this.#workflows.coverage,
      jobs: this.#jobs.coverage,
    }
  }

  /** Runs only the processes, without faults or a workload. Call it instead of `finish`. */
  async runProcesses(
    withinMs: number,
    isDone: () => boolean,
  ): Promise<{ readonly violations: readonly Violation[]; readonly steps: readonly TraceStep[] }> {
    for (const process of this.#cluster.services) process.start()
    await this.#runUntil(withinMs, isDone)
    this.#tearDown()
    // The database notices that the connections have closed, and ends their sessions.
    await this.#runUntil(DISCONNECT_MS, () => false)
    return { violations: this.#violations, steps: this.#trace.steps ?? [] }
  }

  /** Only starts the processes, and returns their workers unless one cannot start. Call it instead of `finish`. */
  async findWorkers(): Promise<Workers | undefined> {
    const hasStarted = await this.#boot()
    await this.#runUntil(LATE_WORKER_MS, () => false)
    this.#tearDown()
    return hasStarted ? this.#workers : undefined
  }

  #connectNetwork(incarnation: Incarnation): Network {
    const network = this.#network.connect(incarnation)
    if (incarnation.process.name !== CLIENT) return this.#failures.watch(incarnation, network)
    // The sweep names and judges its responses itself.
    return this.#options.driver === undefined ? this.#recorder.watch(network) : network
  }

  #checkExit(incarnation: Incarnation): void {
    const { isProgram, lastExitReason } = incarnation.process
    const hasFailed = /^(?:exited:|process\.exit\((?!0?\)))/.test(lastExitReason)
    if (!hasFailed || this.#violations.length > 0) return
    const { hasFaultFired } = this.#failures
    const isRefusal =
      this.#rollout.isDeployed(incarnation) && !this.#cluster.hasStarted(incarnation)
    // A fault can explain one failed start, but not many.
    if (
      isRefusal &&
      this.#hasDeployed &&
      (!hasFaultFired || incarnation.process.incarnationCount > STARTS_MAX)
    )
      return this.#reportViolation(
        'start',
        'the new release starts after a deploy',
        `${incarnation.process.name} ${lastExitReason}`,
      )
    if (!isProgram || hasFaultFired) return
    const race = findStartupRace(incarnation, this.#cluster.servers.values(), this.#options.allow)
    if (race !== undefined) this.#reportViolation('start', race.check, race.detail)
  }

  #onPromote(database: string): void {
    this.#monitors.onFailover(database.split('/')[0] ?? database)
    for (const feature of this.#features) feature.onFailover?.(database)
    this.#invariants.markChanged()
  }

  /**
   * True once every client has finished or been stopped, including those that the workload did not
   * await.
   */
  get #isWorkloadFinished(): boolean {
    return this.#limiter.isClosed || (this.#hasWorkloadReturned && this.#pendingTasks.isEmpty)
  }

  /** The workload is asleep if it waits for nothing but timers that were set for over a minute. */
  get #workloadState(): 'running' | 'asleep' | 'finished' {
    if (this.#isWorkloadFinished) return 'finished'
    const client = this.#cluster.processes.find(({ name }) => name === CLIENT)?.alive
    if (client === undefined || this.#network.describeResources(client).length > 0) return 'running'
    const timers = this.#scheduler
      .listEvents()
      .filter(({ event }) => event.actor === client && event.recurs === undefined)
    return timers.length > 0 && timers.every(isLongOneShot) ? 'asleep' : 'running'
  }

  #onTelemetry(event: TelemetryEvent): void {
    this.#options.onTelemetry?.(event)
    this.#engineLimits.onTelemetry(event)
    this.#monitors.onTelemetry(event)
    this.#runningJobs.onTelemetry(event)
    this.#observer?.onTelemetry(event)
    const detail = this.#options.previousVersion && describeContractMismatch(event)
    if (detail !== undefined) {
      this.#reportViolation('always', 'the two versions are compatible', detail)
    } else if (this.#violations.length === 0) this.#failures.observe(event)
    for (const feature of this.#features) feature.onTelemetry?.(event)
  }

  async #boot(): Promise<boolean> {
    for (const process of [...this.#cluster.services, ...this.#cluster.stubs]) process.start()
    const isReady = (): boolean =>
      this.#cluster.describeUnavailable().length === 0 &&
      !this.#features.some(({ isStarting }) => isStarting)
    const isFailing = (): boolean =>
      this.#cluster.services.some((each) => !each.alive && each.incarnationCount >= STARTS_MAX)
    await this.#runUntil(BOOT_MS_MAX, () => isReady() || isFailing())
    const down = this.#cluster.describeUnavailable()
    if (down.length > 0 && !this.#isOver) {
      this.#reportViolation(
        'start',
        this.#failures.hasFaultFired
          ? 'every service starts again after a crash in its first start'
          : STARTS_WITHOUT_FAULTS,
        down.join('; '),
      )
    }
    return this.#violations.length === 0
  }

  async #runFaultPhase(): Promise<void> {
    const { driver } = this.#options
    this.#faultsStartedAtUs = this.#scheduler.nowUs
    this.#writesAtStart = this.#writes
    if (!this.#isPastTimeLimit) for (const feature of this.#features) feature.begin?.()
    this.#faults.begin()
    // The sweep injects only its own disturbance.
    if (driver === undefined) this.#rollout.begin(this.#cluster.services)
    else this.#faults.heal()
    this.#observer = driver?.(this.#createControls())
    this.#cluster.startClient(async (incarnation) => {
      const { world } = incarnation
      const { resolve } = this.#cluster
      const onTelemetry = this.#cluster.createTelemetryListener('client')
      try {
        const workloadDone = this.#options.workload?.(
          createWorkloadContext({
            system: this.#system,
            override: createOverrider(this.#workers.system, this.#cluster.servers, incarnation),
            holdfast: createWorkClient(this.#workers.system, this.#cluster.servers, incarnation, {
              onTelemetry,
              track: (operation, call) =>
                this.#limiter.run(() => this.#recorder.track(operation, call)),
              findWorker: (database) => this.#workers.find(database),
            }),
            sql: createSqlFunction(createQuerier(this.#cluster.servers, incarnation)),
            world,
            state: this.#stubs.state,
            typedNetwork: this.#network.connect(incarnation),
            watchClient: (network) =>
              this.#features.reduce(
                (each, feature) => feature.watchClient?.(each) ?? each,
                network,
              ),
            record: (operation, outcome) => this.#recorder.record(operation, outcome),
            resolve,
            onTelemetry,
            only: this.#options.onlyClients,
            isSerial: this.#options.isSerial,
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
    if (driver === undefined) this.#startNemesis()
    const isExplicit = this.#options.faultDuration !== undefined
    await this.#runWhileWorkloadIsActive(isExplicit ? Infinity : FAULTS_WHILE_ASLEEP_MS)
    const hasPlan = this.#options.plan !== undefined
    await this.#runUntil(chooseFaultExtensionMs(this.#seed, hasPlan), () => false)
  }

  #createControls(): RunControls {
    return {
      system: this.#workers.system,
      scheduler: this.#scheduler,
      faults: this.#faults,
      cluster: this.#cluster,
      stubs: this.#stubs,
      timers: this.#timers,
      databases: this.#databases,
      stepEndings: this.#workflows.endings,
      findUnfinishedWork: () => this.#findUnfinishedWork(),
      skipIdleTime: (facts) => {
        if (this.#findUnfinishedWork()?.pending.length === 0) this.#recovery.skipNow(facts)
      },
      deploy: () => {
        this.#hasDeployed = true
        this.#rollout.deploy(this.#cluster.services)
      },
      stop: () => {
        this.#endUs = this.#scheduler.nowUs
      },
    }
  }

  #startNemesis(): void {
    const { services, stubs, processes, servers, replicas } = this.#cluster
    const all = [...services, ...stubs, ...processes.filter(({ name }) => name === CLIENT)]
    startNemesis({
      seed: this.#seed,
      scheduler: this.#scheduler,
      faults: this.#faults,
      network: this.#network,
      crashable: [...services, ...stubs, ...this.#features.flatMap((each) => each.crashable ?? [])],
      processes: all,
      clocks: [...all, ...[...servers.values()].map(({ wallClock }) => wallClock)],
      standbys: this.#standbys,
      replicas,
    })
    for (const feature of this.#features) feature.startFaults?.()
  }

  /**
   * Runs for at most `faultDuration`, until the workload finishes or has been asleep for
   * `asleepMs`.
   */
  async #runWhileWorkloadIsActive(asleepMs: number): Promise<void> {
    const { faultDuration = DEFAULT_DURATIONS.faultDuration, skipIdleTime } = this.#options
    const scheduler = this.#scheduler
    const untilUs = scheduler.nowUs + durationMs(faultDuration) * 1_000
    let activeAtUs = scheduler.nowUs
    do {
      const stepUs = Math.min(scheduler.nowUs + SLEEP_CHECK_US, untilUs)
      await this.#runUntilUs(stepUs, () => this.#isWorkloadFinished)
      if (this.#isOver || this.#isWorkloadFinished) return
      if (skipIdleTime === false || this.#workloadState !== 'asleep') activeAtUs = scheduler.nowUs
    } while (scheduler.nowUs < untilUs && scheduler.nowUs - activeAtUs < asleepMs * 1_000)
  }

  /** Injects faults until just after `wakeupUs`, and into the requests that follow. */
  async #runFaultWindow(nth: number, wakeupUs: number): Promise<void> {
    this.#faults.resume(nth)
    for (const server of this.#cluster.servers.values()) server.renumber()
    this.#startNemesis()
    await this.#runUntilUs(wakeupUs + FAULTS_AFTER_TIMER_MS * 1_000, () => false)
    if (this.#workloadState === 'running') await this.#runWhileWorkloadIsActive(1)
    this.#heal()
  }

  #heal(): void {
    this.#faults.heal()
    this.#network.links.heal()
    this.#scheduler.note('*', 'heal', `${this.#faults.fired.length} faults injected`)
    this.#recovery.onHeal()
    this.#rollout.finish(this.#cluster.services)
    for (const process of [...this.#cluster.services, ...this.#cluster.stubs]) process.start()
  }

  /** Runs until the system is quiescent, idle or out of time. */
  async #recover(): Promise<void> {
    const recovery = this.#recovery
    const isDone = (): boolean => recovery.isDone
    // Pending work is visible in Holdfast services, but unmodified programs need an idle period to
    // finish theirs.
    if (this.#options.programs !== undefined && this.#workloadState !== 'asleep')
      await this.#runUntil(chooseIdlePeriodMs(this.#seed), isDone)
    recovery.begin()
    while (!this.#isOver && !isDone() && this.#scheduler.nowUs < recovery.deadlineUs)
      await this.#runUntilUs(recovery.deadlineUs, isDone)
  }

  async #runRecoveryPhase(): Promise<void> {
    this.#heal()
    for (let nth = 1; ; nth += 1) {
      await this.#recover()
      const wakeupUs = this.#isOver ? undefined : this.#recovery.skipIfIdle(this.#endUs)
      if (wakeupUs === undefined || this.#isOver) break
      if (hasFaultWindow(this.#seed, nth, this.#options.plan !== undefined))
        await this.#runFaultWindow(nth, wakeupUs)
    }
    // A polling process may have a transaction open right now, so give it time to finish.
    await this.#runUntil(
      QUIESCENCE_CHECK_MS.interval,
      () => this.#findUnfinishedWork() !== undefined,
    )
    if (this.#isOver) return
    this.#checkLiveness()
    for (const feature of this.#features) feature.finish?.()
    if (this.#violations.length > 0) return
    const failure = await this.#invariants.runFinal()
    if (failure !== undefined) this.#reportCheckFailure(failure.kind, failure)
  }

  async #checkProjections(): Promise<void> {
    const { allow, rebuildsProjections = this.#faults.fired.length === 0 } = this.#options
    if (!rebuildsProjections) return
    const isCurrent = (): boolean =>
      this.#findUnfinishedWork() !== undefined &&
      !this.#timers.list().some(({ name }) => name.startsWith('projection '))
    const catchUp = async (isDone: () => boolean): Promise<boolean> => {
      await this.#runUntil(REBUILD_MS_MAX, () => isDone() && isCurrent())
      return !this.#isOver && isDone() && isCurrent()
    }
    const found = await this.#rebuilds.check({
      system: this.#system,
      cluster: this.#cluster,
      databases: this.#databases,
      limits: this.#engineLimits,
      allow,
      catchUp,
    })
    if (found !== undefined) this.#reportViolation('comparison', found.check, found.detail, found)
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

  /** Returns the unfinished work. Requests count only if they started before `beforeUs`. */
  #findUnfinishedWork(beforeUs?: number): UnfinishedWork | undefined {
    const inFlight = [
      ...this.#standbys
        .filter((each) => each.isFailingOver)
        .map(({ name }) => `${name} is failing over`),
      ...(this.#broker?.pendingWork ?? []),
      ...this.#features.flatMap((each) => each.pendingWork ?? []),
      ...this.#network.describeInFlight(beforeUs),
    ]
    return findUnfinishedWork(this.#cluster, inFlight, this.#removedSubscriptions)
  }

  #checkLiveness(): void {
    const work = this.#findUnfinishedWork(this.#scheduler.nowUs - STUCK_MS_MIN * 1_000)
    const workload = this.#isWorkloadFinished ? [] : ['the workload is still running']
    const problems =
      work === undefined
        ? ['an open transaction']
        : [...work.dead, ...workload, ...work.pending, ...this.#recovery.describeTimers()]
    if (problems.length === 0) return
    const check = 'all work finishes after the faults stop'
    this.#reportViolation('liveness', check, problems.join('; '))
  }

  /** True once the run has reached `untilMs`, or was interrupted. */
  get #isPastTimeLimit(): boolean {
    return this.#scheduler.nowUs >= this.#endUs || this.#options.signal?.aborted === true
  }

  get #isOver(): boolean {
    return this.#violations.length > 0 || this.#isPastTimeLimit
  }

  async #runUntil(withinMs: number, isDone: () => boolean): Promise<void> {
    await this.#runUntilUs(this.#scheduler.nowUs + withinMs * 1_000, isDone)
  }

  async #runUntilUs(untilUs: number, isDone: () => boolean): Promise<void> {
    await this.#scheduler.run({
      untilUs: Math.min(untilUs, this.#endUs),
      isDone: () =>
        this.#violations.length > 0 || this.#options.signal?.aborted === true || isDone(),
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
  #reportCheckFailure(kind: ViolationKind, failure: CheckFailure): void {
    const { check, detail, reads, passedAtUs, readsStubs } = failure
    for (const { database, text } of reads) this.#scheduler.note(`db:${database}`, 'read', text)
    this.#scheduler.note('*', 'check', check, () => ({ passedAtUs, readsStubs }))
    this.#reportViolation(kind, check, detail)
  }

  #reportMonitorViolation({ edge, check, detail }: MonitorViolation): void {
    this.#reportViolation('builtin-invariant', check, detail, edge === undefined ? {} : { edge })
  }

  #reportViolation(
    kind: ViolationKind,
    check: string,
    detail: string,
    more: Pick<Violation, 'edge' | 'evidence'> = {},
  ): void {
    if (this.#observer?.excuses?.(kind, detail) === true) return
    if (this.#violations.length === 0) {
      for (const server of this.#cluster.servers.values()) server.checkStoredTimes()
      this.#isUnreliable = this.#engineLimits.isUnreliable
    }
    this.#scheduler.note('*', 'violation', `${kind}: ${check}: ${detail}`)
    this.#violations.push({
      seed: this.#seed,
      kind,
      check,
      detail,
      ...more,
      atMs: this.#scheduler.nowUs / 1_000,
      faults: [...this.#faults.fired],
      ...(this.#options.database === 'postgres' ? { database: 'postgres' } : {}),
      ...(this.#options.plan === undefined ? {} : { plan: this.#options.plan }),
      ...(this.#trace.lines === undefined ? {} : { trace: this.#trace.lines }),
    })
  }

  /** Crashes all processes so that nothing from this run affects the next one. */
  #tearDown(): void {
    this.#faults.heal()
    for (const process of this.#cluster.processes) process.crash('end of run')
    for (const feature of this.#features) feature.dispose?.()
  }
}

const PROCESS_CHECK_NAMES = {
  uncaught: 'has no uncaught errors',
  'unsimulated-io': 'performs no unsimulated I/O',
}
