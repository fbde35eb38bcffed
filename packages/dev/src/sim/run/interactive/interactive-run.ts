/**
 * A run without faults that a test drives step by step (ADR 0067).
 *
 * Invariants:
 *   time-passes-only-during-tasks: Simulated time passes, and the globals are patched, only while a task is pending.
 *   tasks-report-handler-failures: A task that ends after a handler or stub has failed rejects with that failure. Each
 *     failure is thrown once.
 */
import {
  type AroundHook,
  createGateway,
  type Environment,
  isError,
  serviceContextOf,
  type ServiceHost,
  type SettleResult,
  type System,
  type TelemetryEvent,
  type WireHandler,
} from 'holdfast/internal'
import type { ReadState } from '../../../stubs/index.ts'
import { buildCluster, type Cluster } from '../../cluster/cluster.ts'
import type { PreparedDatabase } from '../../cluster/prepared-database.ts'
import { flushMicrotasks } from '../../kernel/real-timers.ts'
import { never, runAs, runOutsideSimulation } from '../../kernel/current-process.ts'
import { Faults } from '../../kernel/faults/fault.ts'
import { SimulatedNetwork } from '../../network/network.ts'
import type { SimulateOptions } from '../options.ts'
import { RunningStubs } from '../../cluster/external-stub.ts'
import { EPOCH_MS, type Incarnation, type Process, type ProcessHost } from '../../kernel/process.ts'
import { RollingDeploy } from '../../cluster/rolling-deploy.ts'
import { Shards } from '../../features/shards/shards.ts'
import { OperationLimiter } from '../../cluster/operation-limiter.ts'
import { withSimulatedGlobals } from '../simulate.ts'
import { BOOT_MS_MAX } from '../phases/durations.ts'
import { Scheduler } from '../../kernel/scheduler.ts'
import { Trace } from '../../kernel/trace.ts'
import { createSqlFunction } from '../../checks/invariants/invariants.ts'
import { HandlerFailures } from '../../checks/verdict/handler-failures.ts'
import { type EngineLimit, EngineLimits } from '../../database/engine-limit.ts'
import { addStatementStack } from '../../database/statement-origin.ts'
import {
  createWorkloadContext,
  PendingTasks,
  type WorkloadContext,
} from '../../cluster/workload.ts'
import { ApplicationSessions } from './application-sessions.ts'
import { BackgroundWork } from './background-work.ts'
import { createOverrider, createQuerier, createWorkClient } from '../../cluster/direct-access.ts'

/** What an interactive run consists of. */
export interface InteractiveOptions extends Pick<
  SimulateOptions,
  'stubs' | 'hosts' | 'replacements' | 'allow' | 'onLog' | 'onTelemetry'
> {
  readonly environment?: Environment
  readonly around?: AroundHook | undefined
  /** The services of the system that a stub replaces. */
  readonly replaced: readonly string[]
}

/** An event whose transaction has committed. */
export interface EmittedEvent {
  readonly service: string
  readonly event: string
  /** The payload as JSON data. */
  readonly payload: unknown
}

type Row = Record<string, unknown>

/** Every run has the same seed, so that a test behaves the same each time. */
const SEED = 1

/** The default pool size in production. With one connection, transactions would never overlap. */
const CONNECTIONS_MAX = 10

/** Bounds the work between two moments at which no task is pending. It takes about a minute. */
const EVENTS_MAX = 1_000_000

/** The interval at which a condition is checked, in microseconds. */
const POLL_US = 1_000

/** The services, stubs and databases of one test. */
export class InteractiveRun {
  readonly emitted: EmittedEvent[] = []
  readonly state: ReadState
  /** What is known at the start to behave differently in production. */
  readonly limits: readonly EngineLimit[]
  readonly sessions: ApplicationSessions
  readonly #system: System
  readonly #scheduler = new Scheduler(SEED, new Trace({ keepSteps: false }))
  readonly #network: SimulatedNetwork
  readonly #shards: Shards
  readonly #cluster: Cluster
  readonly #environment: Environment | undefined
  readonly #handlerFailures: HandlerFailures
  readonly #sessionOwner: Process
  readonly #sessionOwnerStarted = Promise.withResolvers<void>()
  readonly #background: BackgroundWork
  readonly #hosts = new Map<string, Pick<ServiceHost, 'health' | 'handlePublic'>>()
  readonly #contexts = new Map<string, ReturnType<typeof serviceContextOf>>()
  readonly #overrideReaders = new Map<string, () => Promise<void>>()
  /** The function that rejects each pending task. */
  readonly #pending = new Set<(error: unknown) => void>()
  #failure: Error | undefined
  #isStopped = false
  #client: { readonly incarnation: Incarnation; readonly context: WorkloadContext } | undefined
  #driving: Promise<void> | undefined

  constructor(system: System, prepared: readonly PreparedDatabase[], options: InteractiveOptions) {
    this.#environment = options.environment
    const scheduler = this.#scheduler
    const faults = new Faults({ seed: SEED, allowed: [], only: undefined, onInject: ignore })
    const shared = { seed: SEED, system, scheduler, faults }
    const runningStubs = new RunningStubs(system, options.stubs, ignore)
    this.#system = system
    this.state = runningStubs.state
    this.#network = new SimulatedNetwork({ ...shared, monitor: {} })
    this.#handlerFailures = new HandlerFailures({
      ...shared,
      options,
      violate: (check, detail, error) => this.#fail(`expected that ${check}: ${detail}`, error),
    })
    this.#shards = new Shards({
      ...shared,
      allow: options.allow,
      onViolation: (_kind, check, detail) => this.#fail(`expected that ${check}: ${detail}`),
    })
    const engineLimits = new EngineLimits()
    this.#cluster = buildCluster({
      ...options,
      ...shared,
      engineLimits,
      prepared,
      runningStubs,
      instances: Object.fromEntries(system.services.map(({ name }) => [name, 1])),
      connectionsMax: CONNECTIONS_MAX,
      network: this.#network,
      broker: undefined,
      rollout: new RollingDeploy(SEED, scheduler),
      // Without simulated replicas, every query reads the primary.
      features: [this.#shards],
      surroundings: this.#createProcessHost(),
      onTelemetry: (event) => {
        options.onTelemetry?.(event)
        this.#onTelemetry(event)
      },
      onEmitted: (service, { contract = service, event, payload }) =>
        this.emitted.push({ service: contract, event, payload }),
      onHostStarted: (host, incarnation) => {
        const { health, handlePublic } = host
        this.#contexts.set(incarnation.process.service, serviceContextOf(host))
        this.#overrideReaders.set(incarnation.process.service, async () =>
          runAs(incarnation, async () => host.databases.first.overrides.refresh()),
        )
        this.#hosts.set(incarnation.process.service, {
          health,
          handlePublic: async (request) => runAs(incarnation, async () => handlePublic(request)),
        })
      },
      onCommit: ignore,
      onFencingViolation: ({ check, detail }) => this.#fail(`expected that ${check}: ${detail}`),
    })
    this.limits = engineLimits.list
    this.#background = new BackgroundWork({
      system,
      scheduler,
      cluster: this.#cluster,
      network: this.#network,
      sleep: async (us) => this.#sleep(us),
      hasFailed: () => this.#failure !== undefined,
      isApplicationBusy: () => this.sessions.isBusy,
      contexts: this.#contexts,
    })
    this.#sessionOwner = this.#cluster.addProcess('application pool', async () => {
      this.#sessionOwnerStarted.resolve()
      await never()
    })
    this.sessions = this.#createSessions()
  }

  /** The simulated time, in milliseconds since the Unix epoch. */
  get wallMs(): number {
    return EPOCH_MS + this.#scheduler.nowUs / 1_000
  }

  /** Starts every process and waits until all are ready. */
  async start(): Promise<void> {
    const { services, stubs } = this.#cluster
    const processes = [...services, ...stubs]
    this.#sessionOwner.start()
    await this.#runTask(async () => {
      // A service's dependencies can connect as soon as it starts.
      await this.#sessionOwnerStarted.promise
      for (const process of processes) process.start()
      this.#cluster.startClient(async (incarnation) => this.#onClientStarted(incarnation))
      const isReady = (): boolean =>
        this.#client !== undefined &&
        this.#cluster.describeUnavailable().length === 0 &&
        !this.#shards.isStarting
      while (!isReady() && this.#failure === undefined) {
        const exited = processes.find(({ lastExitReason }) => lastExitReason.startsWith('exited'))
        if (exited !== undefined) throw new Error(`${exited.name} ${exited.lastExitReason}`)
        if (this.#scheduler.nowUs > BOOT_MS_MAX * 1_000)
          throw new Error(
            `the system did not start: ${this.#cluster.describeUnavailable().join('; ')}`,
          )
        await this.#sleep(POLL_US)
      }
    })
  }

  /** Runs `work` in the client process. */
  async runAsClient<T>(work: (context: WorkloadContext) => Promise<T>): Promise<T> {
    return this.#runTask(async () => {
      if (this.#client === undefined) throw new Error('the test system was reset or stopped')
      const { incarnation, context } = this.#client
      return runAs(incarnation, async () => work(context))
    })
  }

  /** Runs `work` when simulated time next passes, if it ever does. */
  runLater(work: () => void): void {
    this.#scheduler.at({ afterUs: 0, label: 'task', run: work })
  }

  /** Creates the handler of the public port. Call it in the client process. */
  createGateway(): WireHandler {
    const services = this.#system.services.filter(({ name }) => this.#hosts.has(name))
    return createGateway({ ...this.#system, services }, this.#hosts, { isDevelopment: true })
  }

  /** Runs a statement on the database of a service or shard, once no transaction is open there. */
  async query(name: string, text: string, params: readonly unknown[]): Promise<Row[]> {
    const { servers } = this.#cluster
    const databases = new Map([...servers, ...this.#shards.views])
    const database = databases.get(name)
    if (database === undefined)
      throw new Error(
        `'${name}' has no database in this test. Use one of: ${[...databases.keys()].join(', ')}`,
      )
    const server = [...servers.values()].find((each) => each === database)
    if (server === undefined && /\b(?:insert|update|delete|merge|truncate)\b/i.test(text))
      throw new Error(
        `the shards of '${name}' can only be read together. Write to one, such as '${name}/a'`,
      )
    return this.#runTask(async () => {
      const isBusy = (): boolean => !database.isIdle || server?.hasUncommittedWrites === true
      while (isBusy()) await this.#sleep(POLL_US)
      return server === undefined ? database.peek(text, params) : server.write(text, params)
    })
  }

  /** Makes a service obey an override that has just committed, as a worker obeys its own. */
  async refreshOverrides(service: string): Promise<void> {
    await this.#runTask(async () => this.#overrideReaders.get(service)?.())
  }

  /** See `BackgroundWork.settle`. */
  async settle(timeoutMs: number | undefined): Promise<SettleResult> {
    return this.#runTask(async () => this.#background.settle(timeoutMs))
  }

  /** See `BackgroundWork.advance`. */
  async advance(ms: number): Promise<void> {
    return this.#runTask(async () => this.#background.advance(ms * 1_000))
  }

  /** Rejects the pending tasks and kills every process. */
  async stop(): Promise<void> {
    this.#rejectPending(new Error('the test system was reset or stopped. Await every call to it'))
    this.#client = undefined
    this.#isStopped = true
    await this.#driving
    await withSimulatedGlobals(async () => {
      this.sessions.stop()
      for (const process of this.#cluster.processes) process.crash('end of test')
      // The callbacks of the requests that have failed must still see the patched globals.
      await flushMicrotasks()
    })
  }

  #createSessions(): ApplicationSessions {
    return new ApplicationSessions({
      cluster: this.#cluster,
      system: this.#system,
      runAsClient: async (work) => this.runAsClient(work),
      wallMs: () => Math.floor(this.wallMs),
      findOwner: () => this.#sessionOwner.alive,
      runWhile: async (begin, isBusy) => this.#runWhile(begin, isBusy),
    })
  }

  #createProcessHost(): ProcessHost {
    return {
      seed: SEED,
      scheduler: this.#scheduler,
      printsOutput: true,
      connectNetwork: (incarnation) =>
        this.#handlerFailures.watch(incarnation, this.#network.connect(incarnation)),
      onCrash: (incarnation) => {
        this.#network.onCrash(incarnation)
        for (const server of this.#cluster.servers.values()) server.onCrash(incarnation)
      },
      onViolation: (kind, who, detail, error) => {
        const name = who.replace(/#\d+$/, '')
        const fix =
          kind === 'uncaught'
            ? ''
            : '. Replace that code with `replacements` or a stub, or mock `fetch` before the kit starts'
        this.#fail(`${name}: ${detail}${fix}`, error)
        // The process is about to crash. Restart it, in case the test expects the error.
        this.#cluster.processes.find((each) => each.name === name)?.start()
      },
    }
  }

  #onClientStarted(incarnation: Incarnation): void {
    const { world } = incarnation
    const context = createWorkloadContext({
      system: this.#system,
      override: createOverrider(this.#system, this.#cluster.servers, incarnation),
      sql: createSqlFunction(createQuerier(this.#cluster.servers, incarnation)),
      holdfast: createWorkClient(this.#system, this.#cluster.servers, incarnation, {
        onTelemetry: ignore,
        environment: this.#environment,
        track: (_, call) => call(),
        findWorker: () => undefined,
      }),
      world,
      state: this.state,
      typedNetwork: world.network,
      watchClient: (network) => network,
      resolve: this.#cluster.resolve,
      limiter: new OperationLimiter(Infinity),
      pendingTasks: new PendingTasks(),
      record: ignore,
      onTelemetry: ignore,
      onClientCount: ignore,
    })
    this.#client = { incarnation, context }
  }

  #onTelemetry(event: TelemetryEvent): void {
    this.#background.onTelemetry(event)
    this.#handlerFailures.observe(event)
  }

  /** Records the application's own error if there is one, and otherwise the description. */
  #fail(description: string, error?: unknown): void {
    if (isError(error)) addStatementStack(error)
    this.#failure ??= isError(error) ? error : new Error(description)
  }

  /** Runs `work` outside any process, while simulated time passes. */
  async #runTask<T>(work: () => Promise<T>): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>()
    const finish = (settle: () => void): void => {
      if (!this.#pending.delete(reject)) return
      if (this.#failure === undefined) return settle()
      reject(this.#failure)
      this.#failure = undefined
      this.#handlerFailures.rearm()
    }
    const run = (): void =>
      void work().then(
        (value) => finish(() => resolve(value)),
        (error: unknown) => finish(() => reject(error)),
      )
    this.#pending.add(reject)
    this.#scheduler.at({ afterUs: 0, label: 'task', run })
    this.#driving ??= this.#drive()
    return promise
  }

  /** Like a task, but it never rejects, and leaves a handler's failure to the test's next call. */
  async #runWhile(begin: () => void, isBusy: () => boolean): Promise<void> {
    if (this.#isStopped) return
    const { promise, resolve } = Promise.withResolvers<void>()
    const onStop = (): void => resolve()
    const check = (): void => {
      if (isBusy())
        return void this.#scheduler.at({ afterUs: POLL_US, label: 'test wait', run: check })
      resolve()
      // A request that follows from this one must find the globals still patched.
      this.#scheduler.at({
        afterUs: 0,
        label: 'task',
        run: () => void this.#pending.delete(onStop),
      })
    }
    this.#pending.add(onStop)
    const run = (): void => {
      begin()
      check()
    }
    this.#scheduler.at({ afterUs: 0, label: 'task', run })
    this.#driving ??= runOutsideSimulation(async () => this.#drive())
    return promise
  }

  async #drive(): Promise<void> {
    const scheduler = this.#scheduler
    const eventsMax = scheduler.eventCount + EVENTS_MAX
    const isDone = (): boolean => this.#pending.size === 0 || scheduler.eventCount > eventsMax
    try {
      // A task can arrive while the globals are being restored.
      while (!isDone())
        await withSimulatedGlobals(async () =>
          scheduler.run({ untilUs: Infinity, isDone, afterEvent: () => undefined }),
        )
      if (this.#pending.size > 0)
        throw new Error(`the system was still busy after ${EVENTS_MAX} steps. Advance by less time`)
    } catch (error) {
      this.#rejectPending(error)
    } finally {
      this.#driving = undefined
    }
  }

  #rejectPending(error: unknown): void {
    for (const reject of this.#pending) reject(error)
    this.#pending.clear()
  }

  async #sleep(afterUs: number): Promise<void> {
    await new Promise<void>((run) => {
      this.#scheduler.at({ afterUs, label: 'test wait', run })
    })
  }
}

function ignore(): void {}
