/**
 * The options and result types of a simulation.
 */
import type { Environment, Override } from 'holdfast'
import type {
  Duration,
  LogListener,
  SpanListener,
  System,
  TelemetryListener,
} from 'holdfast/internal'
import type { BrokerMode } from '../network/broker.ts'
import type { Checks } from '../checks/invariants/invariants.ts'
import type { FaultTargets, FaultCoverage } from '../kernel/faults/coverage.ts'
import type { FaultKind } from '../kernel/faults/fault.ts'
import type { Stubs } from '../cluster/external-stub.ts'
import type { WorkloadContext } from '../cluster/workload.ts'
import type { Program } from '../cluster/program.ts'
import type { OpenPostgres } from '../database/postgres.ts'
import type { ReplicaOptions } from '../database/replica.ts'
import type { Instances } from '../cluster/instances.ts'
import type { Cost } from '../kernel/cpu-model.ts'
import type { SagaStepCoverage } from '../features/sagas/coverage.ts'
import type { TraceStep } from '../kernel/trace.ts'

/** A handler failure that is intended. */
export interface AllowedError {
  /**
   * The operation, as the violation names it: `orders.place` for a command or query,
   * `inventory<orders.placed` for a subscription, `orders@expire` for a schedule,
   * `orders:checkout/reserve` for the functions of a saga's step,
   * `shop POST /orders/:id` for an unmodified program.
   */
  readonly operation: string
  /** Tested against the violation's `detail`, for example `/^RangeError: over the limit/`. */
  readonly error: RegExp
}

/**
 * Exceptions to the checks that every simulation makes.
 *
 * @example
 * const allow: Allow = { errors: [{ operation: 'shipping<orders.paid', error: /no address yet/ }] }
 */
export interface Allow {
  /** Handler failures that are not violations. @defaultValue none */
  readonly errors?: readonly AllowedError[]
  /**
   * Operations that are exempt from the `no-result` check, which requires each operation of the
   * workload to return a success or a business error in at least one seed. Use the names that
   * appear in `SimulationResult.outcomes`.
   *
   * @defaultValue none
   */
  readonly noResult?: readonly string[]
  /**
   * Allows the workload to send no requests, for programs that only do background work.
   *
   * @defaultValue false
   */
  readonly emptyWorkload?: boolean
  /**
   * Saga steps, such as `orders:checkout/ship`, whose declared business errors cannot occur at that
   * point and are therefore not forced. A saga that gets stuck on a real one is still reported.
   *
   * @defaultValue none
   */
  readonly neverRefused?: readonly string[]
}

/** Describes what to simulate, with which seeds, and which invariants must hold. */
export interface SimulateOptions {
  /** The seeds to run. A number `n` means the seeds 1 to `n`. @defaultValue 100 */
  readonly seeds?: number | readonly number[]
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
  /** Makes `concurrently` run only these client indices. Used for shrinking. */
  readonly onlyClients?: readonly number[]
  /** Stops the clients after this many operations in total. */
  readonly operationsMax?: number
  /** Ends the run at this simulated time, in milliseconds, and skips the final checks. */
  readonly untilMs?: number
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
   * and injects faults again around that timer. If false, every poll and every slot of a schedule is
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
   * The variables that the services' `dependencies` and authenticators read, in place of the real
   * environment.
   *
   * @defaultValue only the `HOLDFAST_JWT_*` variables that trust the workload's `token`, and the
   *   `HOLDFAST_URL_<NAME>` of each stub
   */
  readonly environment?: Environment
  /**
   * Replacements for the services' `dependencies`, created by `override`. Each process creates its
   * own instances, and creates them again when it restarts.
   *
   * @defaultValue none
   */
  readonly overrides?: readonly Override[]
  /** Programs that do not use Holdfast, by name. Each runs as a separate simulated process. */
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
   * loses, duplicates and reorders messages that it has acknowledged. Edges with end-to-end
   * acknowledgment tolerate this.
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
  /** Sends requests to the system. Fault injection starts when the workload does. */
  readonly workload: (world: WorkloadContext) => Promise<unknown> | void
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
  | 'seeds'
  | 'onlyFaults'
  | 'onlyClients'
  | 'operationsMax'
  | 'untilMs'
  | 'plan'
  | 'onTelemetry'
  | 'onSpan'
  | 'onLog'
  | 'keepTrace'
>

/** Simulation options together with the database engine that runs the services' SQL. */
export interface SimulateOptionsWithEngine extends SimulateOptions {
  readonly postgres: OpenPostgres
}

/**
 * The reason why a seed failed.
 *
 * - `always`, `eventually`, `finally`: one of the scenario's checks failed.
 * - `liveness`: some work was still unfinished at the end of the recovery phase.
 * - `uncaught`: a process had an uncaught error.
 * - `unsimulated-io`: code performed real I/O.
 * - `workload-error`: the workload threw an error.
 * - `start`: a service failed to start although no fault was injected.
 * - `builtin-invariant`: an invariant that applies to every edge was violated, such as one effect
 *   per idempotency key.
 * - `handler`: a handler failed and no injected fault explains it, or it used the network inside
 *   its transaction.
 * - `saga`: a saga is stuck, or broke a guarantee about its compensations.
 * - `no-result`: across all seeds, an operation of the workload never returned a success or a
 *   business error, or the workload sent nothing.
 */
export type ViolationKind =
  | 'always'
  | 'eventually'
  | 'finally'
  | 'liveness'
  | 'uncaught'
  | 'unsimulated-io'
  | 'workload-error'
  | 'start'
  | 'builtin-invariant'
  | 'handler'
  | 'saga'
  | 'no-result'

/**
 * A failure found by the simulator. To reproduce it, pass `seeds: [seed]` with the same options.
 */
export interface Violation {
  readonly seed: number
  readonly kind: ViolationKind
  /** The name of the check that failed. */
  readonly check: string
  readonly detail: string
  /** The edge on which a built-in invariant was violated. */
  readonly edge?: string
  /** The simulated time since the start of the run, in milliseconds. */
  readonly atMs: number
  /** The faults that had been injected by then. */
  readonly faults: readonly string[]
  /** The fault plan, if the run had one. */
  readonly plan?: readonly string[]
  readonly trace?: readonly string[]
}

/** The result of one seed. */
export interface SeedResult {
  readonly violations: readonly Violation[]
  readonly simulatedMs: number
  /**
   * The number of scheduler events that ran, such as timers and message arrivals. It measures the
   * cost of the run, and is not a count of the events that services emit.
   */
  readonly events: number
  /** The hash of the run's trace. */
  readonly hash: string
  readonly faultsFired: readonly string[]
  /** The faults that would have been injected in this run if `onlyFaults` had not excluded them. */
  readonly faultsSuppressed: readonly string[]
  /** The targets into which faults could have been injected. */
  readonly faultTargets: FaultTargets
  readonly reached: readonly string[]
  /** The most recent failure detail of each unreached `sometimes` check that reported one. */
  readonly unreachedReasons: Readonly<Record<string, string>>
  readonly trace: readonly string[] | undefined
  /** The trace as structured entries, if it was kept. */
  readonly steps: readonly TraceStep[] | undefined
  /** The names of all faults that a plan could contain. Recorded only in runs that have a plan. */
  readonly injectionPoints: readonly string[]
  /** The operations whose messages were hit by a fault, such as `response-loss payments.charge`. */
  readonly operationsFaulted: readonly string[]
  /** The number of operations that the clients started. */
  readonly operations: number
  /** How the requests of the workload ended, by operation. */
  readonly outcomes: Outcomes
  /** The largest count passed to `concurrently`, or 0 if the workload never called it. */
  readonly clients: number
  /** What happened to each saga step. */
  readonly sagas: readonly SagaStepCoverage[]
}

/**
 * Counts of each outcome by operation, such as `{ 'orders.place': { ok: 18, HF_CALL_TIMEOUT: 2 }
 * }`. An outcome is `ok`, `refused` (a declared business error), an error code, or an HTTP status.
 */
export type Outcomes = Readonly<Record<string, Readonly<Record<string, number>>>>

/** The combined result of all seeds. */
export interface SimulationResult {
  readonly seeds: number
  readonly violations: readonly Violation[]
  readonly simulatedMs: number
  readonly wallMs: number
  /** The number of scheduler events in all seeds. See `SeedResult.events`. */
  readonly events: number
  /**
   * A hash of the traces. Barring collisions, two simulations have the same hash only if their
   * traces are identical.
   */
  readonly traceHash: string
  /** The number of injected faults of each kind. */
  readonly faultsFired: Readonly<Record<string, number>>
  /** How the requests of the workload ended, by operation. */
  readonly outcomes: Outcomes
  /** The number of faults of each kind injected into each target, including zeros. */
  readonly coverage: readonly FaultCoverage[]
  /** The cases that were observed at each call and local step of each declared saga. */
  readonly sagas: readonly SagaStepCoverage[]
  /** The names of the `sometimes` checks that were not true in any seed. */
  readonly unreached: readonly string[]
  /**
   * The most recent failure detail of each unreached check that reported one. It can reveal a bug
   * in the check.
   */
  readonly unreachedReasons: Readonly<Record<string, string>>
  /** In exhaustive mode, the number of injection points that were tried and the total number. */
  readonly injectionPoints?: { readonly tried: number; readonly all: number }
  /** The trace of the last seed, if `keepTrace` is set. */
  readonly trace?: readonly string[]
}
