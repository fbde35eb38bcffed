/**
 * Builds the dependency graph between transactions. An edge from A to B means that A must precede
 * B:
 *
 *   - ww: B's append follows A's in a list.
 *   - wr: B read A's append.
 *   - rw: B appended a value that A's read did not include.
 *   - so: the same process ran B after A.
 *   - rt: B began after A had ended.
 *
 * In a serial order, all edges point forward. A cycle therefore proves that no serial order exists,
 * and the kinds of its edges identify the anomaly.
 *
 * Invariants:
 *   D1. Every edge is a real dependency. Omitting one can hide an anomaly but cannot create one.
 *   D2. There are O(operations + transactions × concurrency) edges, because `ww`, `so` and `rt`
 *       edges that follow by transitivity are omitted.
 */
import type { Read, VersionOrders } from './list-append-reads.ts'
import type { AppendIndex, Item, Transaction } from './list-append-history.ts'

/** The way in which one transaction depends on another. */
export type DependencyKind = 'ww' | 'wr' | 'rw' | 'so' | 'rt'

/** An edge between two transactions, which are identified by their indexes in the history. */
export interface Dependency {
  readonly from: number
  readonly to: number
  readonly kind: DependencyKind
  readonly key?: string
  /** The value that `to` appended or, for `wr`, the value that `from` appended. */
  readonly value?: Item
}

/** The outgoing edges of each transaction. */
export type DependencyGraph = readonly (readonly Dependency[])[]

/**
 * The maximum number of unread appends per key that get dependency edges. An append is unread if no
 * read returned its value.
 */
const UNREAD_MAX = 16

/** Builds the dependency graph of a history. */
export function buildDependencyGraph(
  history: readonly Transaction[],
  reads: readonly Read[],
  { appends, orders }: { readonly appends: AppendIndex; readonly orders: VersionOrders },
): DependencyGraph {
  const graph = history.map((): Map<string, Dependency> => new Map())
  const unread = findUnreadAppends(history, appends, orders)
  const all = [
    ...writeWriteEdges(appends, orders, unread),
    ...readEdges(reads, { appends, orders, unread }),
    ...sessionEdges(history),
    ...realtimeEdges(history),
  ]
  for (const each of all)
    if (each.from !== each.to) graph[each.from]?.set(`${each.kind} ${each.to}`, each)
  return graph.map((edges) => [...edges.values()])
}

interface UnreadAppend {
  readonly value: Item
  readonly writer: number
}
type UnreadByKey = ReadonlyMap<string, readonly UnreadAppend[]>

/**
 * Finds committed appends that appear in no read, and so must follow every value that was read. A
 * transaction with an unknown outcome counts as committed if any of its appends was read, because
 * commits are atomic.
 */
function findUnreadAppends(
  history: readonly Transaction[],
  appends: AppendIndex,
  orders: VersionOrders,
): UnreadByKey {
  const read = new Map([...orders].map(([key, values]) => [key, new Set(values)]))
  const all = [...appends.all()]
  const observedWriters = new Set(
    all.filter(({ key, value }) => read.get(key)?.has(value) === true).map(({ writer }) => writer),
  )
  const hasCommitted = (writer: number): boolean => {
    const outcome = history[writer]?.outcome
    return outcome === 'committed' || (outcome === 'unknown' && observedWriters.has(writer))
  }
  const unread = all.filter(
    ({ key, value, writer }) => hasCommitted(writer) && read.get(key)?.has(value) === false,
  )
  const byKey = Map.groupBy(unread, ({ key }) => key)
  // Keep the appends whose transactions ended first, because they are the most likely to reveal a
  // read that missed them.
  const endOf = ({ writer }: { readonly writer: number }): number =>
    history[writer]?.endedAt ?? Infinity
  const earliest = (list: readonly UnreadAppend[]): readonly UnreadAppend[] =>
    list.toSorted((a, b) => compare(endOf(a), endOf(b))).slice(0, UNREAD_MAX)
  return new Map([...byKey].map(([key, list]) => [key, earliest(list)]))
}

function* writeWriteEdges(
  appends: AppendIndex,
  orders: VersionOrders,
  unread: UnreadByKey,
): Generator<Dependency> {
  for (const [key, values] of orders) {
    let last: number | undefined
    for (const value of values) {
      const writer = appends.get(key, value)?.writer
      if (last !== undefined && writer !== undefined)
        yield { from: last, to: writer, kind: 'ww', key, value }
      last = writer ?? last
    }
    for (const { value, writer } of unread.get(key) ?? [])
      if (last !== undefined) yield { from: last, to: writer, kind: 'ww', key, value }
  }
}

function* readEdges(
  reads: readonly Read[],
  indexes: {
    readonly appends: AppendIndex
    readonly orders: VersionOrders
    readonly unread: UnreadByKey
  },
): Generator<Dependency> {
  for (const { reader, key, values } of reads) {
    const seen = values.at(-1)
    const writer = indexes.appends.get(key, seen)?.writer
    if (seen !== undefined && writer !== undefined)
      yield { from: writer, to: reader, kind: 'wr', key, value: seen }
    const order = indexes.orders.get(key) ?? []
    // A read that contradicts the version order has already been reported, and implies no rw edge.
    if (seen !== undefined && order[values.length - 1] !== seen) continue
    const missed = order[values.length]
    const next = indexes.appends.get(key, missed)?.writer
    if (missed !== undefined && next !== undefined)
      yield { from: reader, to: next, kind: 'rw', key, value: missed }
    if (missed !== undefined) continue
    for (const each of indexes.unread.get(key) ?? [])
      yield { from: reader, to: each.writer, kind: 'rw', key, value: each.value }
  }
}

function* sessionEdges(history: readonly Transaction[]): Generator<Dependency> {
  const last = new Map<string, { readonly index: number; readonly endedAt: number }>()
  const committed = history
    .map(({ endedAt = Infinity, ...transaction }, index) => ({ ...transaction, endedAt, index }))
    .filter(({ outcome }) => outcome === 'committed')
    .toSorted((a, b) => compare(a.startedAt, b.startedAt) || compare(a.endedAt, b.endedAt))
  for (const each of committed) {
    const before = last.get(each.process)
    if (before !== undefined && before.endedAt <= each.startedAt)
      yield { from: before.index, to: each.index, kind: 'so' }
    last.set(each.process, each)
  }
}

/**
 * Derives real-time edges by sweeping over time. The frontier holds the ended transactions that no
 * other ended transaction follows. A transaction that starts depends directly on the frontier, and
 * transitively on everything before it.
 */
function* realtimeEdges(history: readonly Transaction[]): Generator<Dependency> {
  const events = history.flatMap(({ startedAt, endedAt, outcome }, index) => [
    ...(outcome === 'aborted' ? [] : [{ at: startedAt, index, isEnd: false }]),
    ...(outcome === 'committed' ? [{ at: endedAt ?? Infinity, index, isEnd: true }] : []),
  ])
  const frontier = new Set<number>()
  const before = new Map<number, readonly number[]>()
  // At equal times, starts precede ends, so intervals that touch are concurrent.
  for (const { index, isEnd } of events.toSorted(
    (a, b) => compare(a.at, b.at) || Number(a.isEnd) - Number(b.isEnd),
  )) {
    if (!isEnd) {
      before.set(index, [...frontier])
      for (const from of frontier) yield { from, to: index, kind: 'rt' }
    } else {
      for (const each of before.get(index) ?? []) frontier.delete(each)
      frontier.add(index)
    }
  }
}

/** Compares without subtracting, because Infinity - Infinity is NaN. */
function compare(a: number, b: number): number {
  return a < b ? -1 : a > b ? 1 : 0
}

/** Describes an edge for an anomaly message. */
export function describeDependency(
  history: readonly Transaction[],
  { from, to, kind, key, value }: Dependency,
): string {
  const [a, b] = [history[from]?.id ?? '?', history[to]?.id ?? '?']
  switch (kind) {
    case 'ww':
      return `${b} appended ${value} to ${key} after ${a}'s append`
    case 'wr':
      return `${b} read ${value} in ${key}, which ${a} appended`
    case 'rw':
      return `${a} read ${key} without ${value}, which ${b} appended`
    case 'so':
      return `${history[from]?.process} ran ${a} before ${b}`
    case 'rt':
      return `${a} ended before ${b} began`
    default:
      return kind satisfies never
  }
}
