/**
 * What a simulation is asked, and what it answers.
 */
import type { Duration, System, Observe } from 'holdfast/internal'
import type { Honesty } from './network/broker.ts'
import type { Checks } from './invariants/invariants.ts'
import type { Places, Struck } from './faults/coverage.ts'
import type { FaultKind } from './faults/fault.ts'
import type { ForeignProgram } from './process/external-stub.ts'
import type { Load } from './workload.ts'
import type { PlainService } from './programs/program.ts'
import type { OpenPostgres } from './database/postgres.ts'
import type { ReplicaOf } from './database/replica.ts'
import type { Instances } from './process/instances.ts'
import type { Cost } from './process/cpu-model.ts'
import type { Step } from './trace.ts'
import type { Allow } from './verdict/allow.ts'
import type { Outcomes } from './verdict/outcomes.ts'

/** What to simulate, how often, and what must be true. */
export interface SimulateOptions {
  /** Which worlds: a number means the seeds 1 to that number. @defaultValue 100 */
  readonly seeds?: number | readonly number[]
  /** Which kinds of fault a seed may have; each seed draws a part of them. @defaultValue all */
  readonly faults?: readonly FaultKind[]
  /**
   * If present, only the faults with these names, or prints of names, fire: a failing seed, less some of
   * its faults.
   */
  readonly onlyFaults?: readonly string[]
  /** If present, exactly the faults with these names fire, whatever the seed says. */
  readonly plan?: readonly string[]
  /** If present, `many` runs only these of its indices: a failing seed, less some of its clients. */
  readonly onlyClients?: readonly number[]
  /** If present, the clients leave after so many operations together. */
  readonly operationsMax?: number
  /** If present, the run is over at this simulated moment, in ms, and nobody asks whether all ended well. */
  readonly untilMs?: number
  /** How long the faults last at most; they end before, as soon as the load is done. @defaultValue '60s' */
  readonly duration?: Duration
  /**
   * How long everything may take to be finished, and `eventually` to come true, once the faults are over.
   *
   * @defaultValue '600s'
   */
  readonly calm?: Duration
  /** Programs that play the foreign services of the system, by name. */
  readonly foreign?: Readonly<Record<string, ForeignProgram>>
  /** Programs that do not use Holdfast, by name: each is run as a process of its own. */
  readonly services?: Readonly<Record<string, PlainService>>
  /**
   * The module that declares the system. Each process evaluates it anew, with all that it imports, so that
   * none shares a variable with another, or with its own past.
   *
   * `'shared'` turns this isolation off. Seeds run faster, but all simulated processes then share module-level
   * variables, and those variables survive crashes, which can hide bugs.
   *
   * @defaultValue the system's module in `holdfast sim` and `holdfast replay`; `'shared'` in `simulate`
   */
  readonly modules?: URL | 'shared'
  /**
   * How many processes a service has, by name: all on its one database, each mortal by itself. Two numbers are
   * bounds, and each seed draws its own: `{ orders: [1, 2] }`.
   *
   * @defaultValue 1
   */
  readonly instances?: Instances
  /**
   * What the work of a service costs, by name: `{ payments: '2ms' }` for each run of a handler, so that
   * an instance can do 500 a second. Without it work takes no time, and nothing is ever overloaded.
   */
  readonly cpu?: Readonly<Record<string, Cost>>
  /**
   * Databases that are replicated asynchronously, by service, and how far the standby is behind at most:
   * `{ payments: '200ms' }`. Such a database may fail over and lose the last commits, though they were
   * acknowledged (`failover`).
   *
   * @defaultValue none: what is committed stays
   */
  readonly standby?: Readonly<Record<string, Duration>>
  /**
   * Read replicas for plain services, by the host that a connection string names:
   * `{ reader: { of: 'orders', lag: '2s' } }`. Now and then one stands still and shows the past
   * (`replica-lag`); nothing can be written there.
   *
   * @defaultValue none: whatever host is named, it is the service's own database
   */
  readonly replicas?: Readonly<Record<string, ReplicaOf>>
  /**
   * A broker that keeps messages carries the events, instead of HTTP push. One that is `lying` loses,
   * doubles and reorders what it acknowledged: edges that are acknowledged end to end survive it.
   *
   * @defaultValue none
   */
  readonly broker?: Honesty
  /**
   * Packages of which each process gets its own, since they keep state in variables; plain services
   * share all others.
   */
  readonly isolated?: readonly string[]
  /**
   * The same system as it was before: services begin as one version or the other, and those that are
   * older are replaced while the load runs, as in a rolling deploy.
   */
  readonly older?: System
  /** What is asked of the system. The faults begin with it. */
  readonly load: (world: Load) => Promise<unknown> | void
  /** True at every moment from the beginning of the load on, as far as it is committed. */
  readonly always?: Checks
  /** True once the faults are over, the load is done and every event has been delivered. */
  readonly settled?: Checks
  /** Comes true within simulated minutes once the faults are over, though not at once. */
  readonly eventually?: Checks
  /** Should be true at some moment of some seed; what never was is listed in `unreached`. */
  readonly sometimes?: Checks
  /** Handler failures and operations without a result that are intended. @defaultValue none */
  readonly allow?: Allow
  /** Hears every fact that a service or the load states, in the order of simulated time. */
  readonly observe?: Observe
  /** Keeps the trace of each violating seed, and of the last one. @defaultValue false */
  readonly keepTrace?: boolean
}

/** What is simulated, without saying in which worlds: what a `*.sim.ts` exports as `scenario`. */
export type Scenario = Omit<
  SimulateOptions,
  | 'seeds'
  | 'onlyFaults'
  | 'onlyClients'
  | 'operationsMax'
  | 'untilMs'
  | 'plan'
  | 'observe'
  | 'keepTrace'
>

/** The same, with the database engine to run the services' SQL on. */
export interface SimulateWith extends SimulateOptions {
  readonly postgres: OpenPostgres
}

/**
 * Why a seed failed. `always`, `eventually`, `settled`: a check; `unsettled`: something is stuck; `uncaught`: an
 * error that nobody caught; `escape`: code reached for the real world; `load`: the load itself threw;
 * `start`: a service did not start in a world without faults; `ledger`: a rule of every arrow, such as one
 * effect for each key; `handler`: a handler failed and no injected fault explains it, or it used the network
 * inside its transaction; `no-result`: in all seeds together, an operation of the workload never returned a
 * success or a business error, or the workload sent nothing.
 */
export type ViolationKind =
  | 'always'
  | 'eventually'
  | 'settled'
  | 'unsettled'
  | 'uncaught'
  | 'escape'
  | 'load'
  | 'start'
  | 'ledger'
  | 'handler'
  | 'no-result'

/** One thing that is wrong. `seeds: [seed]` with the same options shows it again. */
export interface Violation {
  readonly seed: number
  readonly kind: ViolationKind
  /** The sentence that is not true. */
  readonly check: string
  readonly detail: string
  /** The arrow to look at, where the rule that is broken is one of an arrow. */
  readonly edge?: string
  /** Simulated time since the world began, in ms. */
  readonly atMs: number
  /** The faults that had fired by then. */
  readonly faults: readonly string[]
  /** The faults that were planned, if any were. */
  readonly plan?: readonly string[]
  readonly trace?: readonly string[]
}

/** What came of one seed. */
export interface SeedResult {
  readonly violations: readonly Violation[]
  readonly simulatedMs: number
  readonly events: number
  readonly hash: string
  readonly faultsFired: readonly string[]
  /** With `onlyFaults`: the others that would have fired in this very run, had they not been taken out. */
  readonly faultsWithheld: readonly string[]
  /** Where a fault could have struck. */
  readonly places: Places
  readonly reached: readonly string[]
  /** What was wrong with the other sentences of `sometimes` when they were last looked at, where they say so. */
  readonly whyNot: Readonly<Record<string, string>>
  readonly trace: readonly string[] | undefined
  /** The same, step by step, and how many clients `many` had, if the trace was kept. */
  readonly steps: readonly Step[] | undefined
  /** With a plan: the names of all faults that could have been planned. */
  readonly occasions: readonly string[]
  /** The operations whose messages a fault befell: `lost-answer payments.charge`. */
  readonly operationsStruck: readonly string[]
  /** Operations that the clients began. */
  readonly operations: number
  /** How the requests of the workload ended, by operation. */
  readonly outcomes: Outcomes
  /** The most clients that one `many` was asked for; 0 where the load has none. */
  readonly clients: number
}

/** What came of all seeds. */
export interface SimulationResult {
  readonly seeds: number
  readonly violations: readonly Violation[]
  readonly simulatedMs: number
  readonly wallMs: number
  readonly events: number
  /** Equal for two runs if and only if, but for chance, all their events were equal. */
  readonly traceHash: string
  /** How often each kind of fault fired. */
  readonly faultsFired: Readonly<Record<string, number>>
  /** How the requests of the workload ended, by operation. */
  readonly outcomes: Outcomes
  /** How often each place was struck by each kind, zeros included. */
  readonly coverage: readonly Struck[]
  /** The sentences of `sometimes` that were true in no seed. */
  readonly unreached: readonly string[]
  /** What was wrong with those when they were last looked at, where they say so: also a mistake of theirs. */
  readonly whyNot: Readonly<Record<string, string>>
  /** Where one fault was tried at every moment: how many moments that was, and how many there are. */
  readonly moments?: { readonly tried: number; readonly all: number }
  /** The last seed's lines, with `keepTrace`. */
  readonly trace?: readonly string[]
}
