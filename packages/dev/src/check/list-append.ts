/**
 * The list-append checker, which finds transaction isolation anomalies in a history of append-only
 * lists.
 *
 * Reads reveal the version order, the version order gives dependencies between transactions, and a
 * dependency cycle proves that no serial order exists. The checker needs neither a model nor help
 * from the database. It runs in linear time, apart from the search for a short cycle, which is
 * bounded.
 *
 * Invariants:
 *   A1. Every reported anomaly is real, because it follows from what the clients observed.
 *   A2. Finding no anomaly does not prove isolation, because data that was never read cannot be
 *       checked.
 *   A3. A transaction with an unknown outcome is treated as committed only if one of its writes was
 *       read.
 *
 * Source: Kingsbury & Alvaro, Elle: Inferring Isolation Anomalies from Experimental Observations
 * (2020).
 *
 * Rejected alternative: registers, whose version order has to be guessed.
 *
 * Limitation: snapshot isolation forbids cycles with two or more rw edges of which none are
 * adjacent. The checker classifies them as G2, which snapshot isolation permits.
 */
import {
  ANOMALY_TYPES,
  type Anomaly,
  type AnomalyKind,
  type IsolationLevel,
  isForbidden,
} from './anomaly.ts'
import {
  findInvalidReads,
  findInternalAnomalies,
  findLostUpdates,
  committedReads,
  inferVersionOrders,
} from './list-append-reads.ts'
import {
  findCyclicComponents,
  type Cycle,
  type CycleKind,
  shortestCycle,
  VISITS_MAX,
} from './cycle.ts'
import {
  buildDependencyGraph,
  type DependencyKind,
  describeDependency,
  type DependencyGraph,
} from './dependency.ts'
import { AppendIndex, type Transaction } from './list-append-history.ts'

/** The result of a transaction isolation check. */
export interface Isolation {
  /**
   * The verdict is 'unknown' if the search for an anomaly that `level` forbids reached its limit.
   */
  readonly verdict: 'isolated' | 'anomalous' | 'unknown'
  /** The first anomalies, up to ANOMALIES_MAX. */
  readonly anomalies: readonly Anomaly[]
  /** The number of anomalies that were omitted. */
  readonly more: number
}

const ANOMALIES_MAX = 100

/**
 * Checks transactions against the isolation level that the database claims to provide.
 *
 * @throws HF_HISTORY_INVALID (effect none) if the same value was appended to a key twice.
 * @example
 * const lost = [
 *   { id: 't1', process: 'a', startedAt: 0, endedAt: 9, outcome: 'committed', operations: [
 *     { f: 'read', key: 'x', values: [] }, { f: 'append', key: 'x', value: 1 }] },
 *   { id: 't2', process: 'b', startedAt: 0, endedAt: 9, outcome: 'committed', operations: [
 *     { f: 'read', key: 'x', values: [] }, { f: 'append', key: 'x', value: 2 }] },
 *   { id: 't3', process: 'c', startedAt: 10, endedAt: 11, outcome: 'committed', operations: [
 *     { f: 'read', key: 'x', values: [1, 2] }] },
 * ] as const
 * checkListAppend(lost).anomalies[0]?.kind // 'G-single'
 */
export function checkListAppend(
  history: readonly Transaction[],
  {
    level = 'strict-serializable',
    visitsMax = VISITS_MAX,
  }: {
    /** @defaultValue 'strict-serializable' */
    readonly level?: IsolationLevel
    /** The maximum number of edges visited in each cycle search. @defaultValue 1,000,000 */
    readonly visitsMax?: number
  } = {},
): Isolation {
  const appends = new AppendIndex(history)
  const reads = committedReads(history)
  const { orders, found } = inferVersionOrders(history, reads)
  const graph = buildDependencyGraph(history, reads, { appends, orders })
  const cycles = findCycles(graph, visitsMax)
  const all = [
    ...findInvalidReads(history, reads, appends),
    ...found,
    ...findInternalAnomalies(history),
    ...findLostUpdates(history, reads, { appends, orders }),
    ...cycles.map(({ kind, cycle }) => cycleToAnomaly(history, kind, cycle)),
  ].filter(({ kind }) => isForbidden(kind, level))
  const isIncomplete = cycles.some(
    ({ unchecked }) => unchecked !== undefined && isForbidden(unchecked, level),
  )
  return {
    verdict: all.length > 0 ? 'anomalous' : isIncomplete ? 'unknown' : 'isolated',
    anomalies: all.slice(0, ANOMALIES_MAX),
    more: Math.max(0, all.length - ANOMALIES_MAX),
  }
}

const setOf = (...kinds: readonly DependencyKind[]): ReadonlySet<DependencyKind> => new Set(kinds)
const WRITES = setOf('ww')
const INFORMATION_FLOW = setOf('ww', 'wr')
const DATA = setOf('ww', 'wr', 'rw')
const SESSION = setOf('ww', 'wr', 'rw', 'so')
const REALTIME = setOf('ww', 'wr', 'rw', 'so', 'rt')

/**
 * The cycle searches, most severe first. Each search reports at most one kind per component, and
 * prefers a cycle with a single rw edge because more isolation levels forbid it.
 */
const CYCLE_SEARCHES: readonly {
  readonly edgeKinds: ReadonlySet<DependencyKind>
  readonly kinds: readonly (CycleKind & { readonly kind: AnomalyKind })[]
}[] = [
  { edgeKinds: WRITES, kinds: [{ kind: 'G0', through: 'ww', others: WRITES }] },
  {
    edgeKinds: INFORMATION_FLOW,
    kinds: [{ kind: 'G1c', through: 'wr', others: INFORMATION_FLOW }],
  },
  {
    edgeKinds: DATA,
    kinds: [
      { kind: 'G-single', through: 'rw', others: INFORMATION_FLOW },
      { kind: 'G2', through: 'rw', others: DATA },
    ],
  },
  { edgeKinds: SESSION, kinds: [{ kind: 'session', through: 'so', others: SESSION }] },
  { edgeKinds: REALTIME, kinds: [{ kind: 'realtime', through: 'rt', others: REALTIME }] },
]

interface FoundCycle {
  readonly kind: AnomalyKind
  readonly cycle: Cycle
  /** A more severe kind that may also be present, because the search for it reached its limit. */
  readonly unchecked: AnomalyKind | undefined
}

function findCycles(graph: DependencyGraph, visitsMax: number): readonly FoundCycle[] {
  return CYCLE_SEARCHES.flatMap(({ edgeKinds, kinds }) =>
    findCyclicComponents(graph, edgeKinds).flatMap((component) => {
      let unchecked: AnomalyKind | undefined
      for (const { kind, ...cycleKind } of kinds) {
        const visits = { remaining: visitsMax }
        const cycle = shortestCycle(graph, component, { ...cycleKind, visits })
        if (cycle !== undefined) return [{ kind: classifyCycle(kind, cycle), cycle, unchecked }]
        if (visits.remaining <= 0) unchecked ??= kind
      }
      return []
    }),
  )
}

/**
 * Relabels a G2 cycle that has a single rw edge as G-single. The search for G2 can find such a
 * cycle if the search for G-single reached its limit first.
 */
function classifyCycle(kind: AnomalyKind, cycle: Cycle): AnomalyKind {
  const isSingle = cycle.filter((each) => each.kind === 'rw').length === 1
  return kind === 'G2' && isSingle ? 'G-single' : kind
}

function cycleToAnomaly(history: readonly Transaction[], kind: AnomalyKind, cycle: Cycle): Anomaly {
  const steps = cycle.map((each) => describeDependency(history, each))
  const ids = cycle.map(({ from }) => history[from]?.id ?? '?')
  return {
    kind,
    message: `${ANOMALY_TYPES[kind].title}: ${steps.join('; ')}; so ${ids[0]} would have to precede itself`,
    transactions: ids,
  }
}
