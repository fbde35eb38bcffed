/**
 * Builds the parts of one run from its seed, and connects them. Nothing runs until `run.ts` starts a phase.
 */
import type { EventRoute, System, TelemetryEvent, Network } from 'holdfast/internal'
import { InvariantScheduler } from '../checks/invariants/invariant-scheduler.ts'
import type { CheckedDatabase } from '../checks/invariants/invariants.ts'
import {
  type UnfinishedWork,
  findRemovedSubscriptions,
  findUnfinishedWork,
} from '../checks/invariants/liveness.ts'
import { Monitors } from '../checks/monitors/monitors.ts'
import { HandlerFailures } from '../checks/verdict/handler-failures.ts'
import { findStartupRace } from '../checks/verdict/startup-races.ts'
import { WorkloadRecorder } from '../checks/verdict/workload-recorder.ts'
import { buildCluster, type Cluster, type ClusterOptions } from '../cluster/cluster.ts'
import { RunningStubs } from '../cluster/external-stub.ts'
import { OperationLimiter } from '../cluster/operation-limiter.ts'
import type { PreparedDatabase } from '../cluster/prepared-database.ts'
import {
  allowedFaultKinds,
  describeContractMismatch,
  hasPreviousRelease,
  RollingDeploy,
} from '../cluster/rolling-deploy.ts'
import { Workers } from '../cluster/workers.ts'
import { EngineLimits } from '../database/engine-limit.ts'
import { DatabaseContext } from '../database/server-clock.ts'
import type { DatabaseServer } from '../database/server.ts'
import { type Standby, createStandbys } from '../database/standby.ts'
import { JobTester } from '../features/jobs/job-tester.ts'
import { RunningJobs } from '../features/jobs/running-jobs.ts'
import { retryParkedWork } from '../features/parked-work.ts'
import { RebuildCheck } from '../features/projections/rebuild-check.ts'
import { ReadReplicas } from '../features/replicas/read-replicas.ts'
import { Shards } from '../features/shards/shards.ts'
import type { SimulatedFeature } from '../features/simulated-feature.ts'
import type { Refusals } from '../features/workflows/refusals.ts'
import { WorkflowTester } from '../features/workflows/workflow-tester.ts'
import { Faults } from '../kernel/faults/fault.ts'
import { CLIENT, type Incarnation } from '../kernel/process.ts'
import { Scheduler } from '../kernel/scheduler.ts'
import { Trace } from '../kernel/trace.ts'
import { SimulatedBroker } from '../network/broker.ts'
import { SimulatedNetwork } from '../network/network.ts'
import type { RunObserver } from './driver.ts'
import type { RunOptions } from './options.ts'
import { DurableTimers } from './recovery/durable-timers.ts'
import { ViolationLog } from './violation-log.ts'

/** A process that has exited this many times during startup is not going to start. */
export const STARTS_MAX = 10

/** The simulated world of one seed, with the system in it and the checks that watch it. */
export class Assembly {
  readonly seed: number
  readonly system: System
  readonly workers: Workers
  readonly options: RunOptions
  readonly trace: Trace
  readonly scheduler: Scheduler
  readonly faults: Faults
  readonly network: SimulatedNetwork
  readonly broker: SimulatedBroker | undefined
  readonly rollout: RollingDeploy
  readonly stubs: RunningStubs
  readonly cluster: Cluster
  readonly invariants: InvariantScheduler
  readonly features: readonly SimulatedFeature[]
  readonly standbys: readonly Standby[]
  readonly violations: ViolationLog
  readonly limiter: OperationLimiter
  readonly failures: HandlerFailures
  readonly workflows: WorkflowTester
  readonly jobs: JobTester
  readonly recorder: WorkloadRecorder
  readonly rebuilds: RebuildCheck = new RebuildCheck()
  readonly timers: DurableTimers
  readonly engineLimits: EngineLimits = new EngineLimits()
  readonly #monitors: Monitors
  readonly #runningJobs: RunningJobs
  readonly #removedSubscriptions: readonly EventRoute[]
  #observer: RunObserver | undefined
  #hasDeployed = false

  constructor(
    seed: number,
    system: System,
    prepared: readonly PreparedDatabase[],
    options: RunOptions & { readonly refusals?: Refusals },
  ) {
    this.seed = seed
    this.system = system
    this.workers = new Workers(system, prepared)
    this.options = options
    this.limiter = new OperationLimiter(options.operationsMax ?? Infinity)
    this.trace = new Trace({ keepSteps: options.keepTrace === true })
    const scheduler = new Scheduler(seed, this.trace)
    const faults = new Faults({
      seed,
      allowed: allowedFaultKinds(options),
      only: options.onlyFaults,
      plan: options.plan,
      onInject: (name) => scheduler.note('*', 'fault', name),
    })
    this.violations = this.#createViolationLog(scheduler, faults)
    const { previousVersion, broker: brokerMode } = options
    this.#monitors = new Monitors({
      system,
      previousVersion,
      nowMs: () => scheduler.nowUs / 1_000,
      onViolation: (violation) => this.violations.reportMonitor(violation),
    })
    this.network = this.#createNetwork(scheduler, faults)
    this.rollout = new RollingDeploy(seed, scheduler, options)
    this.scheduler = scheduler
    this.faults = faults
    this.broker =
      brokerMode &&
      new SimulatedBroker({ seed, scheduler, faults, monitor: this.#monitors, mode: brokerMode })
    this.failures = this.#createHandlerFailures()
    this.recorder = new WorkloadRecorder(system, this.failures, () => this.cluster.services)
    this.workflows = this.#createWorkflowTester(options.refusals)
    this.jobs = this.#createJobTester()
    this.#runningJobs = new RunningJobs(scheduler)
    this.features = this.#createFeatures()
    this.stubs = new RunningStubs(
      system,
      options.stubs,
      (name, hashState) => {
        scheduler.note(name, 'stub', 'handled a request', () => ({ stateHash: hashState() }))
        this.invariants.markChanged()
      },
      options.vendors,
    )
    this.cluster = this.#buildCluster(prepared)
    const { servers } = this.cluster
    this.invariants = this.#createInvariantScheduler()
    const onPromote = (name: string): void => this.#onPromote(name)
    this.standbys = createStandbys(options.standby ?? {}, { servers, scheduler, onPromote })
    this.#removedSubscriptions = findRemovedSubscriptions(system, previousVersion)
    this.timers = new DurableTimers(
      servers,
      this.#removedSubscriptions,
      this.workers.system,
      this.#runningJobs,
    )
  }

  /** The databases that checks can read. */
  get databases(): ReadonlyMap<string, CheckedDatabase> {
    return new Map([...this.cluster.servers, ...this.features.flatMap((each) => each.views ?? [])])
  }

  /** The number of writes to databases and requests to stubs so far. */
  get writes(): number {
    return [...this.cluster.servers.values()].reduce(
      (sum, { writes }) => sum + writes,
      this.stubs.requests,
    )
  }

  /** Returns the unfinished work. Requests count only if they started before `beforeUs`. */
  findUnfinishedWork(beforeUs?: number): UnfinishedWork | undefined {
    const inFlight = [
      ...this.standbys
        .filter((each) => each.isFailingOver)
        .map(({ name }) => `${name} is failing over`),
      ...(this.broker?.pendingWork ?? []),
      ...this.features.flatMap((each) => each.pendingWork ?? []),
      ...this.network.describeInFlight(beforeUs),
    ]
    return findUnfinishedWork(this.cluster, inFlight, this.#removedSubscriptions)
  }

  /** Lets the driver's observer follow the run from now on. */
  attach(observer: RunObserver | undefined): void {
    this.#observer = observer
  }

  /** Restarts every service and program on the current release. A release that refuses to start is then a violation. */
  deploy(): void {
    this.#hasDeployed = true
    this.rollout.deploy(this.cluster.services)
  }

  /** Crashes all processes so that nothing from this run affects the next one. */
  tearDown(): void {
    this.faults.heal()
    for (const process of this.cluster.processes) process.crash('end of run')
    for (const feature of this.features) feature.dispose?.()
  }

  #buildCluster(prepared: readonly PreparedDatabase[]): Cluster {
    return buildCluster({
      ...this.options,
      runningStubs: this.stubs,
      seed: this.seed,
      system: this.system,
      prepared,
      onTelemetry: (event) => this.#onTelemetry(event),
      rollout: this.rollout,
      onWorker: (server, worker) => {
        server.service = worker.name
        this.workers.add(server.name, worker)
      },
      features: this.features,
      broker: this.broker,
      scheduler: this.scheduler,
      faults: this.faults,
      network: this.network,
      onCommit: () => this.invariants.markChanged(),
      engineLimits: this.engineLimits,
      onFencingViolation: (violation) => this.violations.reportMonitor(violation),
      surroundings: this.#createProcessHost(),
    })
  }

  #createViolationLog(scheduler: Scheduler, faults: Faults): ViolationLog {
    return new ViolationLog({
      seed: this.seed,
      options: this.options,
      scheduler,
      trace: this.trace,
      faults,
      engineLimits: this.engineLimits,
      listServers: () => this.cluster.servers.values(),
      excuses: (kind, detail) => this.#observer?.excuses?.(kind, detail) === true,
    })
  }

  #createHandlerFailures(): HandlerFailures {
    return new HandlerFailures({
      system: this.workers.system,
      options: this.options,
      faults: this.faults,
      violate: (check, detail) => this.violations.report('handler', check, detail),
      limits: this.engineLimits,
    })
  }

  #createInvariantScheduler(): InvariantScheduler {
    return new InvariantScheduler(this.options, {
      servers: this.databases,
      stubs: this.stubs,
      observer: new DatabaseContext('observer', this.seed, this.scheduler),
      scheduler: this.scheduler,
    })
  }

  #createNetwork(scheduler: Scheduler, faults: Faults): SimulatedNetwork {
    return new SimulatedNetwork({
      seed: this.seed,
      scheduler,
      faults,
      monitor: this.#monitors,
      intercept: (routed) => {
        const ofWorkflows = this.workflows.intercept(routed)
        return this.#observer?.intercept(routed, ofWorkflows) ?? ofWorkflows
      },
    })
  }

  /** If the final checks of several features fail, the first in this list is reported. */
  #createFeatures(): readonly SimulatedFeature[] {
    const { allow, replicaCount, replicas } = this.options
    const run = {
      seed: this.seed,
      system: this.system,
      scheduler: this.scheduler,
      faults: this.faults,
    }
    return [
      this.workflows,
      new Shards({
        ...run,
        allow,
        limits: this.engineLimits,
        onViolation: (kind, check, detail) => {
          if (this.violations.isEmpty) this.violations.report(kind, check, detail)
        },
      }),
      new ReadReplicas({
        ...run,
        replicaCount,
        replicas,
        onViolation: (violation) => {
          if (this.violations.isEmpty) this.violations.reportMonitor(violation)
        },
      }),
      this.jobs,
      this.rebuilds,
      retryParkedWork(this.scheduler, (service) => this.#findDatabases(service)),
    ]
  }

  #findDatabases(service: string): readonly DatabaseServer[] {
    return [...this.cluster.servers.values()].filter((each) => each.service === service)
  }

  #createJobTester(): JobTester {
    return new JobTester({
      seed: this.seed,
      system: this.workers.system,
      scheduler: this.scheduler,
      faults: this.faults,
      allowed: allowedFaultKinds(this.options),
      mustComplete: (service, job) => this.workflows.mustComplete(service, job),
      findDatabases: (service) => this.#findDatabases(service),
    })
  }

  #createWorkflowTester(refusals: Refusals = new Map()): WorkflowTester {
    const { system } = this.workers
    const { previousVersion = system, allow } = this.options
    return new WorkflowTester({
      seed: this.seed,
      system,
      systems: hasPreviousRelease(this.options) ? [system, previousVersion] : [system],
      allowed: allowedFaultKinds(this.options),
      neverRefused: allow?.neverRefused ?? [],
      refusals,
      scheduler: this.scheduler,
      faults: this.faults,
      findDatabases: (service) => this.#findDatabases(service),
      violate: (check, detail) => {
        if (this.violations.isEmpty) this.violations.report('workflow', check, detail)
      },
    })
  }

  #createProcessHost(): ClusterOptions['surroundings'] {
    return {
      seed: this.seed,
      scheduler: this.scheduler,
      connectNetwork: (incarnation) => this.#connectNetwork(incarnation),
      onCrash: (incarnation) => {
        this.#checkExit(incarnation)
        this.network.onCrash(incarnation)
        this.broker?.onCrash(incarnation)
        for (const server of this.cluster.servers.values()) server.onCrash(incarnation)
      },
      // Omit the incarnation number, which changes during shrinking although the failure is the
      // same.
      onViolation: (kind, processName, detail) =>
        this.violations.report(
          kind,
          `${processName.replace(/#\d+$/, '')} ${PROCESS_CHECK_NAMES[kind]}`,
          detail,
        ),
    }
  }

  #connectNetwork(incarnation: Incarnation): Network {
    const network = this.network.connect(incarnation)
    if (incarnation.process.name !== CLIENT) return this.failures.watch(incarnation, network)
    // The sweep names and judges its responses itself.
    return this.options.driver === undefined ? this.recorder.watch(network) : network
  }

  #checkExit(incarnation: Incarnation): void {
    const { isProgram, lastExitReason } = incarnation.process
    const hasFailed = /^(?:exited:|process\.exit\((?!0?\)))/.test(lastExitReason)
    if (!hasFailed || !this.violations.isEmpty) return
    const { hasFaultFired } = this.failures
    const isRefusal = this.rollout.isDeployed(incarnation) && !this.cluster.hasStarted(incarnation)
    // A fault can explain one failed start, but not many.
    if (
      isRefusal &&
      this.#hasDeployed &&
      (!hasFaultFired || incarnation.process.incarnationCount > STARTS_MAX)
    )
      return this.violations.report(
        'start',
        'the new release starts after a deploy',
        `${incarnation.process.name} ${lastExitReason}`,
      )
    if (!isProgram || hasFaultFired) return
    const race = findStartupRace(incarnation, this.cluster.servers.values(), this.options.allow)
    if (race !== undefined) this.violations.report('start', race.check, race.detail)
  }

  #onPromote(database: string): void {
    this.#monitors.onFailover(database.split('/')[0] ?? database)
    for (const feature of this.features) feature.onFailover?.(database)
    this.invariants.markChanged()
  }

  #onTelemetry(event: TelemetryEvent): void {
    this.options.onTelemetry?.(event)
    this.engineLimits.onTelemetry(event)
    this.#monitors.onTelemetry(event)
    this.#runningJobs.onTelemetry(event)
    this.#observer?.onTelemetry(event)
    const detail = this.options.previousVersion && describeContractMismatch(event)
    if (detail !== undefined) {
      this.violations.report('always', 'the two versions are compatible', detail)
    } else if (this.violations.isEmpty) this.failures.observe(event)
    for (const feature of this.features) feature.onTelemetry?.(event)
  }
}

const PROCESS_CHECK_NAMES = {
  uncaught: 'has no uncaught errors',
  'unsimulated-io': 'performs no unsimulated I/O',
}
