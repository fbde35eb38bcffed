/**
 * Defines the kinds of fault, decides when each is injected, and records the injections.
 *
 * Each seed has its own swarm configuration: a subset of the allowed kinds, each with its own
 * probability. Many runs with a few kinds each find more bugs than runs with all kinds at full
 * strength, because one fault can mask another.
 *
 * Invariants:
 *   faults-are-independent: Whether a fault is injected depends only on the seed and the fault's name. Excluding one
 *     fault with `only` does not change any other.
 *   faults-stay-in-their-window: No fault is injected before `begin` or after `heal`, except clock skew, which lasts
 *     for the whole run. `resume` opens another window after skipped time. Faults that are directed at a workflow's
 *     step or a job's commit are injected whenever it is reached, and so is a planned crash during a first start.
 *   fault-names-are-stable: The names of a window's faults do not depend on how much happened before it, so shrinking
 *     can remove earlier faults without moving later ones.
 *
 * Based on Groce et al., Swarm Testing (ISSTA 2012). The fault and recovery phases follow
 * TigerBeetle.
 */
import { fnv1aString } from 'holdfast/internal'
import { randomFor } from '../prng.ts'

/** All kinds of fault that the simulator can inject. */
export const FAULT_KINDS = [
  'request-loss',
  'response-loss',
  'duplicate',
  'delay',
  'connection-refused',
  'connection-reset',
  'response-corruption',
  'client-disconnect',
  'crash',
  'process-pause',
  'partition',
  'one-way-partition',
  'flapping',
  'slow-link',
  'dns-misroute',
  'discovery-flap',
  'clock-skew',
  'clock-jump',
  'db-connection-lost',
  'sql-error',
  'slow-statement',
  'failover',
  'replica-lag',
  'replica-pause',
  'replica-disconnect',
  'replica-crash',
  'broker-loss',
  'broker-duplicate',
  'broker-reorder',
  'broker-rebalance',
  'workflow-refusal',
  'workflow-response-loss',
  'workflow-crash',
  'workflow-cancel',
  'workflow-late-call',
  'shard-move',
  'shard-revert',
  'job-crash',
  'job-pause',
  'job-cancel',
] as const

/**
 * A kind of fault.
 *
 * - Messages: `request-loss`, `response-loss`, `duplicate`, `delay`, `connection-refused`,
 *   `connection-reset`, `response-corruption`, `client-disconnect`.
 * - Processes: `crash`, `process-pause`.
 * - Links: `partition`, `one-way-partition`, `flapping`, `slow-link`, `dns-misroute`.
 * - Service discovery: `discovery-flap`.
 * - Clocks: `clock-skew`, `clock-jump`.
 * - Databases: `db-connection-lost`, `sql-error`, `slow-statement`, `failover` (requires
 *   `standby` or quorum durability).
 * - Read replicas: `replica-lag`, `replica-pause`, `replica-disconnect`, `replica-crash`.
 * - A faulty broker: `broker-loss`, `broker-duplicate`, `broker-reorder`, `broker-rebalance`.
 * - Workflow steps: `workflow-refusal`, `workflow-response-loss`, `workflow-crash`, `workflow-cancel`, `workflow-late-call`.
 * - Jobs: `job-crash`, `job-pause`, `job-cancel`.
 * - Sharded services: `shard-move`, `shard-revert`.
 */
export type FaultKind = (typeof FAULT_KINDS)[number]

/**
 * The maximum probability of each kind of fault per injection point (a message, commit or
 * statement).
 */
const PROBABILITY_MAX: Readonly<Record<FaultKind, number>> = {
  'request-loss': 0.1,
  'response-loss': 0.1,
  duplicate: 0.1,
  delay: 0.06,
  'connection-refused': 0.06,
  'connection-reset': 0.06,
  'response-corruption': 0.06,
  'client-disconnect': 0.1,
  crash: 0.04,
  'process-pause': 0.03,
  partition: 0.04,
  'one-way-partition': 0.04,
  flapping: 0.02,
  'slow-link': 0.04,
  'dns-misroute': 0.04,
  'discovery-flap': 0.3,
  'clock-skew': 1,
  'clock-jump': 0.02,
  'db-connection-lost': 0.02,
  'sql-error': 0.02,
  'slow-statement': 0.02,
  failover: 0.03,
  'replica-lag': 0.1,
  'replica-pause': 0.1,
  'replica-disconnect': 0.05,
  'replica-crash': 0.03,
  'broker-loss': 0.1,
  'broker-duplicate': 0.1,
  'broker-reorder': 0.1,
  'broker-rebalance': 0.2,
  'shard-move': 0.15,
  'shard-revert': 0.15,
  // These are not drawn at random. They take turns (`features/workflows/cases.ts`).
  'workflow-refusal': 0,
  'workflow-response-loss': 0,
  'workflow-crash': 0,
  'workflow-cancel': 0,
  'workflow-late-call': 0,
  // These are chosen for each job (`features/jobs/job-tester.ts`).
  'job-crash': 0,
  'job-pause': 0,
  'job-cancel': 0,
}

/** The probability that a seed enables a given kind, when several kinds are allowed. */
const ENABLE_PROBABILITY = 0.6

/**
 * The limit on recorded injection points. It applies per kind because messages and statements far
 * outnumber commits.
 */
const INJECTION_POINTS_MAX = 10_000

/** The ordinals after the nth skip start at n times this. */
const ORDINALS_PER_WINDOW = 1_000_000

/** Follows the process in the name of a crash during its first start. */
export const AT_FIRST_START = ' at commit of its first start'

/** Decides which faults are injected in one run, and records them. */
export class Faults {
  readonly #seed: number
  /** Maps each permitted fault to the number of times that its duration is halved. */
  readonly #only: ReadonlyMap<string, number> | undefined
  readonly #plan: ReadonlySet<string> | undefined
  readonly #injectionPoints = new Map<FaultKind, string[]>()
  readonly #probabilities: ReadonlyMap<FaultKind, number>
  readonly #fired: string[] = []
  readonly #suppressed = new Set<string>()
  readonly #onInject: (name: string) => void
  #isActive = false
  #hasBegun = false
  #firstOrdinal = 0

  constructor(options: {
    readonly seed: number
    readonly allowed: readonly FaultKind[]
    /**
     * Permits only the faults with these names. A suffix such as `~3` halves the duration three
     * times.
     */
    readonly only: readonly string[] | undefined
    /**
     * Injects exactly the named faults instead of random ones, and records every injection point.
     */
    readonly plan?: readonly string[] | undefined
    readonly onInject: (name: string) => void
  }) {
    this.#seed = options.seed
    this.#only = options.only && new Map(options.only.map(parseHalvings))
    this.#plan = options.plan && new Set(options.plan)
    this.#probabilities = chooseSwarmConfiguration(options.seed, options.allowed)
    this.#onInject = options.onInject
  }

  /** Starts the fault phase. */
  begin(): void {
    this.#hasBegun = true
    this.#isActive = true
  }

  /** Injects faults again after the nth skip, until `heal` is called. */
  resume(nth: number): void {
    this.#firstOrdinal = nth * ORDINALS_PER_WINDOW
    this.#isActive = true
  }

  /** The lowest ordinal that a message, statement or other injection point may have now (fault-names-are-stable). */
  get firstOrdinal(): number {
    return this.#firstOrdinal
  }

  /** Ends the fault phase. */
  heal(): void {
    this.#isActive = false
  }

  /** True if the faults come from a plan instead of the seed. */
  get isPlanned(): boolean {
    return this.#plan !== undefined
  }

  /** True during the fault phase. */
  get isActive(): boolean {
    return this.#isActive
  }

  /** The names of the injected faults in order, such as `response-loss:orders>payments#4`. */
  get fired(): readonly string[] {
    return this.#fired
  }

  /** The names of the faults that would have been injected if `only` had not excluded them. */
  get suppressed(): ReadonlySet<string> {
    return this.#suppressed
  }

  /**
   * The names of all faults that could have been injected, grouped by kind. Recorded only with a
   * plan.
   */
  get injectionPoints(): readonly string[] {
    return [...this.#injectionPoints.values()].flat()
  }

  /**
   * Returns the probability of this kind per injection point, or 0 if the seed does not enable it.
   */
  probability(kind: FaultKind): number {
    return this.#plan === undefined ? (this.#probabilities.get(kind) ?? 0) : 0
  }

  /**
   * Decides whether to inject a fault at `target#ordinal`, and records it if so. `weight` scales
   * the probability.
   */
  maybeInject(kind: FaultKind, target: string, ordinal: number, weight = 1): boolean {
    if (this.#plan !== undefined) return this.#injectIfPlanned(kind, `${kind}:${target}#${ordinal}`)
    const probability = this.probability(kind) * weight
    if (probability === 0 || randomFor(this.#seed, `${kind}:${target}`, ordinal) >= probability)
      return false
    return this.inject(`${kind}:${target}#${ordinal}`)
  }

  #injectIfPlanned(kind: FaultKind, name: string): boolean {
    if (this.#isActive) this.#recordInjectionPoint(kind, name)
    return (
      (this.#plan?.has(name) === true || this.#plan?.has(shortHash(name)) === true) &&
      this.inject(name)
    )
  }

  /** Decides whether a process crashes at a commit before the fault phase. Only a plan can ask for that. */
  injectAtFirstStart(process: string, ordinal: number): boolean {
    if (this.#hasBegun || this.#plan === undefined) return false
    const name = `crash:${process}${AT_FIRST_START}#${ordinal}`
    this.#recordInjectionPoint('crash', name)
    return this.injectDirected(name, false)
  }

  #recordInjectionPoint(kind: FaultKind, name: string): void {
    const points = this.#injectionPoints.get(kind)
    if (points === undefined) this.#injectionPoints.set(kind, [name])
    else if (points.length < INJECTION_POINTS_MAX) points.push(name)
  }

  /**
   * Decides whether to inject a fault that lasts for the whole run, such as clock skew, and records
   * it if so.
   */
  maybeInjectPermanent(kind: FaultKind, target: string): boolean {
    const name = `${kind}:${target}`
    const probability = this.probability(kind)
    if (probability === 0 || randomFor(this.#seed, name) >= probability || !this.#isPermitted(name))
      return false
    this.#fired.push(name)
    this.#onInject(name)
    return true
  }

  /**
   * Decides whether to inject a fault that is directed at a workflow or a job, in any phase, and records
   * it if so. A plan takes the place of `isChosen`.
   */
  injectDirected(name: string, isChosen: boolean): boolean {
    const plan = this.#plan
    const isWanted = plan === undefined ? isChosen : plan.has(name) || plan.has(shortHash(name))
    if (!isWanted || !this.#isPermitted(name)) return false
    this.#fired.push(name)
    this.#onInject(name)
    return true
  }

  /** Returns true if `only` lists the fault. */
  isKept(name: string): boolean {
    return this.#only !== undefined && (this.#only.has(name) || this.#only.has(shortHash(name)))
  }

  /** Returns true unless `only` excludes the fault. `only` may list it by name or by hash. */
  #isPermitted(name: string): boolean {
    if (this.#only === undefined || this.isKept(name)) return true
    this.#suppressed.add(name)
    return false
  }

  /** Returns the duration of the named fault: `ms`, or less if shrinking has shortened it. */
  scaleDuration(name: string, ms: number): number {
    return ms / 2 ** (this.#only?.get(name) ?? this.#only?.get(shortHash(name)) ?? 0)
  }

  /**
   * Records the named fault and returns true, unless it is excluded or the fault phase is not
   * active.
   */
  inject(name: string): boolean {
    if (!this.#isActive || !this.#isPermitted(name)) return false
    this.#fired.push(name)
    this.#onInject(name)
    return true
  }
}

/**
 * Appends a number of halvings to a fault's name or hash. `process-pause:orders#3~2` lasts a
 * quarter as long.
 */
export function formatHalvings(name: string, times: number): string {
  return times === 0 ? name : `${name}~${times}`
}

function parseHalvings(text: string): readonly [name: string, times: number] {
  const [, name = text, times = '0'] = /^(.*)~(\d)$/.exec(text) ?? []
  return [name, Number(times)]
}

/** Hashes a fault's name to eight hexadecimal digits, which need no quoting in a shell. */
export function shortHash(name: string): string {
  return fnv1aString(name).toString(16).padStart(8, '0')
}

/** Chooses a seed's swarm configuration. If only one kind is allowed, it is always enabled. */
function chooseSwarmConfiguration(
  seed: number,
  allowed: readonly FaultKind[],
): ReadonlyMap<FaultKind, number> {
  const isEnabled = (kind: FaultKind): boolean =>
    allowed.length === 1 || randomFor(seed, `swarm ${kind}`) < ENABLE_PROBABILITY
  const strength = (kind: FaultKind): number => 0.1 + 0.9 * randomFor(seed, `strength ${kind}`)
  return new Map(
    allowed
      .filter(isEnabled)
      .map((kind) => [kind, PROBABILITY_MAX[kind] * strength(kind)] as const),
  )
}
