/**
 * The options of a simulation.
 */
import type { Environment, Replacement } from 'holdfast'
import type {
  Duration,
  LogListener,
  SpanListener,
  System,
  TelemetryListener,
} from 'holdfast/internal'
import type { BrokerMode } from '../network/broker.ts'
import type { Allow } from '../checks/verdict/allow.ts'
import type { Checks } from '../checks/invariants/invariants.ts'
import type { FaultKind } from '../kernel/faults/fault.ts'
import type { Stubs } from '../cluster/external-stub.ts'
import type { WorkloadContext } from '../cluster/workload.ts'
import type { Program } from '../cluster/program.ts'
import type { OpenPostgres } from '../database/postgres.ts'
import type { ReplicaOptions } from '../features/replicas/read-replicas.ts'
import type { Instances } from '../cluster/instances.ts'
import type { Cost } from '../kernel/cpu-model.ts'
import type { Driver } from './driver.ts'
import type { Flow } from './sweep/flow.ts'
import type { Vendors } from '../cluster/vendors.ts'

/** Describes what to simulate, with which seeds, and which invariants must hold. */
export interface SimulateOptions {
  /** The seeds to run. A number `n` means the seeds 1 to `n`. @defaultValue 100 */
  readonly seeds?: number | readonly number[]
  /**
   * What runs the SQL. `'pglite'` needs no installation, but emulates concurrent transactions on one
   * connection. `'postgres'` starts a temporary server from the programs on this machine, and never
   * connects to any other. A seed gives a different run on each.
   *
   * @defaultValue 'pglite'
   */
  readonly database?: 'pglite' | 'postgres'
  /**
   * The kinds of fault that may be injected. Each seed enables a random subset.
   *
   * @defaultValue all
   */
  readonly faults?: readonly FaultKind[]
  /**
   * Injects only those of the seed's faults that have these names or name hashes. Used for
   * shrinking.
   */
  readonly onlyFaults?: readonly string[]
  /** Injects exactly the faults with these names, regardless of the seed. */
  readonly plan?: readonly string[]
  /** Runs only these clients of `concurrently`. Used for shrinking. */
  readonly onlyClients?: readonly number[]
  /**
   * The maximum length of the fault phase. It ends earlier if the workload finishes. Unless this
   * option is set, it also ends 10 seconds into a sleep of more than a minute.
   *
   * @defaultValue '60s'
   */
  readonly faultDuration?: Duration
  /**
   * How long the system has, after the fault phase, to finish its work and satisfy the `eventually`
   * checks. Time during which it only waits for a timer does not count.
   *
   * @defaultValue '600s'
   */
  readonly recoveryTimeout?: Duration
  /**
   * Skips the time during which the system only waits for a timer that is more than a minute away,
   * and injects faults again around that timer. If false, every poll and each run of a schedule is
   * simulated, within a limit of 200,000 steps.
   *
   * @defaultValue true
   */
  readonly skipIdleTime?: boolean
  /**
   * How often, after the workload has finished, the run may wait for a durable timer without the
   * number of such timers falling. Beyond that, the work is reported as repeating forever. Each
   * further 1,000 also adds 200,000 steps to the limit of the recovery phase.
   *
   * @defaultValue 1000
   */
  readonly maxTimerWaits?: number
  /**
   * Stubs or custom servers for the system's external services, by name. Any other name is rejected
   * with HF_CONFIG_INVALID.
   *
   * @defaultValue the stub that each external service declares
   */
  readonly stubs?: Stubs
  /**
   * Fakes of the HTTP APIs that the application calls with `fetch` or an SDK, by `host` or `host:port`. Each run
   * creates its own.
   *
   * @defaultValue none
   * @example
   * const vendors = { 'api.mail.example': () => ({ fetch: () => Response.json({ id: 'sent' }) }) }
   */
  readonly vendors?: Vendors
  /** The tests that `sweep` and `holdfast sim` repeat with each disturbance, by name. @defaultValue none */
  readonly flows?: Readonly<Record<string, Flow>>
  /**
   * The variables that the services' `dependencies` and authenticators read, in place of the real
   * environment. `HOLDFAST_SHUTDOWN_GRACE_MS` applies too.
   *
   * @defaultValue only the `HOLDFAST_JWT_*` variables that trust the workload's `token`, and the
   *   `HOLDFAST_URL_<NAME>` of each stub
   */
  readonly environment?: Environment
  /**
   * Replacements for the `dependencies` of services and workers, created by `replace`. Each process creates its
   * own instances, and creates them again when it restarts.
   *
   * @defaultValue none
   */
  readonly replacements?: readonly Replacement[]
  /** Applications, by name. Each runs unchanged as a simulated process, and may call `startWorker` and `connect`. */
  readonly programs?: Readonly<Record<string, Program>>
  /**
   * What serves HTTP and HTTPS requests to each `host` or `host:port`: the name of a service,
   * program or stub, optionally with a port. `null` refuses connections, whatever their protocol.
   * A request to any other host, except `localhost` and the names of processes, is a violation.
   *
   * @defaultValue none
   * @example
   * const hosts = { 'api.stripe.com': 'payments', 'localhost:3001': 'stock', 'localhost:6379': null }
   */
  readonly hosts?: Readonly<Record<string, string | null>>
  /**
   * The module that declares the system. Each process evaluates it and its imports again, so that
   * no process shares a variable with another process or with its own earlier incarnations.
   *
   * `'shared'` turns this isolation off. Seeds run faster, but all simulated processes then share
   * module-level variables, and those variables survive crashes, which can hide bugs.
   *
   * @defaultValue the system's module in `holdfast sim` and `holdfast replay`; `'shared'` in
   *   `simulate`
   */
  readonly modules?: URL | 'shared'
  /**
   * The number of instances of each service, by name. Instances share the service's database and
   * crash independently. A pair such as `{ orders: [1, 2] }` is a range from which each seed
   * chooses.
   *
   * @defaultValue 1
   */
  readonly instances?: Instances
  /**
   * The CPU cost of each service, by name. With `{ payments: '2ms' }`, each handler run takes 2 ms,
   * so an instance can serve at most 500 requests per second. By default, work takes no time and no
   * service is overloaded.
   */
  readonly cpu?: Readonly<Record<string, Cost>>
  /**
   * The maximum lag of each asynchronously replicated database, by service, such as `{ payments:
   * '200ms' }`. The `failover` fault promotes the standby and can lose the most recent acknowledged
   * commits.
   *
   * A database with `durability: 'quorum'` always has a synchronous standby. For it, the value is the
   * longest time for which the standby is unreachable, and defaults to 8 s.
   *
   * @defaultValue none, so acknowledged commits are never lost
   */
  readonly standby?: Readonly<Record<string, Duration>>
  /**
   * Read-only replicas for unmodified programs, by the host in the connection string, such as `{
   * reader: { of: 'orders', lag: '2s' } }`. The `replica-lag` fault makes a replica return stale
   * data.
   *
   * @defaultValue none, so every host refers to the program's own database
   */
  readonly replicas?: Readonly<Record<string, ReplicaOptions>>
  /**
   * The number of streaming replicas, from 0 to 4, by service. The `replica-*` faults make them fall
   * behind, and every query is checked against its declared `freshness`.
   *
   * @defaultValue 2 for a service with a query that may read a replica
   */
  readonly replicaCount?: Readonly<Record<string, number>>
  /**
   * Delivers events through a durable message broker instead of HTTP push. A `'faulty'` broker
   * loses, duplicates and reorders messages that it has acknowledged. An edge with
   * `transport: 'http'` bypasses it.
   *
   * @defaultValue none
   */
  readonly broker?: BrokerMode
  /**
   * Packages that are loaded separately for each process of a Holdfast service, because they keep
   * module-level state. Services share all other packages. Programs share none.
   */
  readonly isolatedPackages?: readonly string[]
  /**
   * The previous version of the system, for simulating a rolling deploy. Each service starts on
   * either version, and those on the previous version are replaced while the workload runs.
   */
  readonly previousVersion?: System
  /**
   * With `'audit'`, services accept requests that no edge allows, as with `HOLDFAST_ACCESS=audit`.
   *
   * @defaultValue 'enforce'
   */
  readonly access?: 'enforce' | 'audit'
  /** Sends requests to the system in each seed. Fault injection starts when the workload does. @defaultValue none */
  readonly workload?: ((world: WorkloadContext) => Promise<unknown> | void) | undefined
  /** Invariants that must hold for committed data at all times after the workload starts. */
  readonly always?: Checks
  /**
   * Invariants that must hold once the faults have stopped, the workload has finished and all
   * events are delivered.
   */
  readonly finally?: Checks
  /** Conditions that must become true within `recoveryTimeout` after the faults stop. */
  readonly eventually?: Checks
  /**
   * Conditions that should be true at some point in some seed. Those that never are appear in
   * `unreached`.
   */
  readonly sometimes?: Checks
  /** Handler failures and operations without a result that are intended. @defaultValue none */
  readonly allow?: Allow
  /**
   * Receives every telemetry event from the services and the workload, in order of simulated time.
   */
  readonly onTelemetry?: TelemetryListener
  /** Receives every span of the services. It changes `traceHash`, but no outcome. @defaultValue none */
  readonly onSpan?: SpanListener
  /** Receives every log line of the services. It does not change the run. @defaultValue none */
  readonly onLog?: LogListener
  /** Keeps the trace of each failing seed and of the last seed. @defaultValue false */
  readonly keepTrace?: boolean
}

/**
 * What to simulate and check: `SimulateOptions` without the options that choose the seeds, narrow
 * down a run or collect its output. A `*.sim.ts` file exports this as `scenario`.
 */
export type Scenario = Omit<
  SimulateOptions,
  'seeds' | 'onlyFaults' | 'onlyClients' | 'plan' | 'onTelemetry' | 'onSpan' | 'onLog' | 'keepTrace'
>

/** The options of one run. */
export interface RunOptions extends SimulateOptions {
  /** Stops the clients after this many operations in total. */
  readonly operationsMax?: number
  /** Ends the run at this simulated time, in milliseconds, and skips the final checks. */
  readonly untilMs?: number
  /** Makes `concurrently` run one client after another, to find out whether a failure is a race. */
  readonly isSerial?: boolean
  /** Ends the current run at its next event. The simulation then rejects with the reason. */
  readonly signal?: AbortSignal | undefined
  readonly driver?: Driver
  /**
   * If true, every service and program starts on its previous release, and stays on it until `RunControls.deploy` or
   * the recovery phase. If false, all start on the current one.
   *
   * @defaultValue the seed decides for each process
   */
  readonly startsOnPrevious?: boolean
  /** The connection limit of every database. @defaultValue determined by the seed */
  readonly connectionsMax?: number
  /** @defaultValue true if no fault was injected */
  readonly rebuildsProjections?: boolean
}

/** Simulation options together with the database engine that runs the services' SQL. */
export interface SimulateOptionsWithEngine extends RunOptions {
  readonly postgres: OpenPostgres
  /** Called after each run. An error that it throws ends the simulation. */
  readonly onRun?: () => void
}
