/**
 * Derives the version order of each list from its reads, and finds the anomalies that need no
 * dependency graph.
 *
 * Every read returns a prefix of the final list. The longest read of a key therefore gives its
 * version order, and every other read must be a prefix of it.
 *
 * Only the reads of transactions that are known to have committed are used.
 */
import type { Anomaly, AnomalyKind } from './anomaly.ts'
import type { AppendIndex, Item, ListOperation, Transaction } from './list-append-history.ts'

/** The version order of each key, which is its longest read. */
export type VersionOrders = ReadonlyMap<string, readonly Item[]>

/** A read with a known result. */
export interface Read {
  readonly reader: number
  readonly key: string
  readonly values: readonly Item[]
}

interface LongestRead {
  readonly values: readonly Item[]
  readonly reader: string
}

/** Returns all reads of committed transactions. */
export function committedReads(history: readonly Transaction[]): readonly Read[] {
  return history.flatMap(({ outcome, operations }, reader) =>
    outcome !== 'committed'
      ? []
      : operations.flatMap((each) =>
          each.f === 'read' && each.values !== undefined
            ? [{ reader, key: each.key, values: each.values }]
            : [],
        ),
  )
}

/** Derives the version order of each key, and reports the reads that contradict it. */
export function inferVersionOrders(
  history: readonly Transaction[],
  reads: readonly Read[],
): { readonly orders: VersionOrders; readonly found: readonly Anomaly[] } {
  const longest = new Map<string, LongestRead>()
  const found: Anomaly[] = []
  for (const { key, values, reader } of reads) {
    const id = idOf(history, reader)
    const current = longest.get(key) ?? { values: [], reader: id }
    const [short, long] =
      values.length <= current.values.length ? [values, current.values] : [current.values, values]
    if (!startsWith(long, short)) {
      const message = `${current.reader} read ${formatList(current.values)} from ${key}, but ${id} read ${formatList(values)}`
      found.push({ kind: 'incompatible-order', message, transactions: [current.reader, id] })
    } else if (values.length >= current.values.length) longest.set(key, { values, reader: id })
  }
  return { orders: new Map([...longest].map(([key, { values }]) => [key, values])), found }
}

/**
 * Finds reads of values that were never written, are duplicated, were aborted or are intermediate.
 */
export function findInvalidReads(
  history: readonly Transaction[],
  reads: readonly Read[],
  appends: AppendIndex,
): readonly Anomaly[] {
  return reads.flatMap(({ reader, key, values }) => {
    const found: Anomaly[] = []
    const id = idOf(history, reader)
    const report = (kind: AnomalyKind, rest: string, writer?: number): void => {
      const writers = writer === undefined ? [] : [idOf(history, writer)]
      found.push({ kind, message: `${id} read ${rest}`, transactions: [id, ...writers] })
    }
    const seen = new Set<Item>()
    for (const value of values) {
      const writer = appends.get(key, value)?.writer
      if (seen.has(value)) report('duplicate-item', `${value} twice in ${key}`, writer)
      if (writer === undefined)
        report('garbage-read', `${value} in ${key}, which was never appended`)
      else if (history[writer]?.outcome === 'aborted')
        report('G1a', `${value} in ${key}, but ${idOf(history, writer)} had aborted`, writer)
      seen.add(value)
    }
    const last = appends.get(key, values.at(-1))
    if (last !== undefined && !last.isFinal && last.writer !== reader) {
      const writer = idOf(history, last.writer)
      report('G1b', `${key} up to ${values.at(-1)}, but ${writer} appended more to it`, last.writer)
    }
    return found
  })
}

/**
 * Finds lost updates: several transactions that read the last observed version of a list and each
 * appended to it. Lost updates of earlier versions need no check here, because they appear as
 * dependency cycles.
 */
export function findLostUpdates(
  history: readonly Transaction[],
  reads: readonly Read[],
  { appends, orders }: { readonly appends: AppendIndex; readonly orders: VersionOrders },
): readonly Anomaly[] {
  const updates = reads.filter(({ reader, key, values }) => {
    const latest = orders.get(key) ?? []
    const isLatest = values.length === latest.length && values.at(-1) === latest.at(-1)
    // A read that ends with the transaction's own append is not the version that it updated.
    const isOwn = appends.get(key, values.at(-1))?.writer === reader
    const writes = history[reader]?.operations.some(
      (each) => each.f === 'append' && each.key === key,
    )
    return isLatest && !isOwn && writes === true
  })
  return [...Map.groupBy(updates, ({ key }) => key)].flatMap(([key, keyReads]) => {
    const ids = [...new Set(keyReads.map(({ reader }) => idOf(history, reader)))]
    if (ids.length < 2) return []
    const message = `${ids.slice(0, ITEMS_MAX).join(' and ')} read ${formatList(keyReads[0]?.values ?? [])} from ${key}, and each appended to it`
    return [{ kind: 'lost-update', message, transactions: ids }]
  })
}

/** Finds transactions whose reads are inconsistent with their own earlier reads and appends. */
export function findInternalAnomalies(history: readonly Transaction[]): readonly Anomaly[] {
  return history.flatMap(({ id, outcome, operations }) => {
    if (outcome !== 'committed') return []
    const views = new Map<string, KeyView>()
    return operations.flatMap((each): readonly Anomaly[] => {
      const view = views.get(each.key) ?? { read: undefined, appended: [] }
      views.set(each.key, updateView(view, each))
      if (each.f === 'append' && view.read?.includes(each.value) === true) {
        const message = `${id} read ${each.value} in ${each.key} before it appended it`
        return [{ kind: 'garbage-read', message, transactions: [id] }]
      }
      if (each.f === 'append' || each.values === undefined || isConsistent(each.values, view))
        return []
      const expected = `${view.read === undefined ? '… ' : ''}${formatList([...(view.read ?? []), ...view.appended])}`
      const message = `${id} read ${formatList(each.values)} from ${each.key}, but should have read ${expected}`
      return [{ kind: 'internal', message, transactions: [id] }]
    })
  })
}

/**
 * A transaction's view of a key: the last list that it read and the values that it has appended
 * since.
 */
interface KeyView {
  readonly read: readonly Item[] | undefined
  readonly appended: readonly Item[]
}

function updateView(view: KeyView, operation: ListOperation): KeyView {
  if (operation.f === 'append') return { ...view, appended: [...view.appended, operation.value] }
  return operation.values === undefined ? view : { read: operation.values, appended: [] }
}

function isConsistent(values: readonly Item[], { read, appended }: KeyView): boolean {
  const rest = values.slice(values.length - appended.length)
  const isOwnLast = values.length >= appended.length && startsWith(rest, appended)
  if (read === undefined) return isOwnLast
  return isOwnLast && values.length === read.length + appended.length && startsWith(values, read)
}

function startsWith(list: readonly Item[], start: readonly Item[]): boolean {
  return list.length >= start.length && start.every((item, index) => item === list[index])
}

function idOf(history: readonly Transaction[], index: number): string {
  return history[index]?.id ?? '?'
}

/** The maximum number of list items in a message. */
const ITEMS_MAX = 12

function formatList(values: readonly Item[]): string {
  const shown = values.slice(-ITEMS_MAX).join(', ')
  return values.length > ITEMS_MAX ? `[… ${shown}]` : `[${shown}]`
}
