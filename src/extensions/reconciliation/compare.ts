/**
 * Finds the keys on which two sides disagree.
 *
 * It compares the digests of all partitions, and then lists the partitions that differ. The sides
 * change while they are read, so a result can contain work in flight. `judge.ts` removes that.
 *
 * Invariants:
 *   lasting-differences-are-found: A difference that exists for the whole comparison is found, unless 64-bit sums
 *     collide.
 *   comparison-memory-is-bounded: Memory is bounded by `HELD_RECORDS` per side and `DIFFERENCES_MAX`.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import { DIFFERENCES_MAX } from './declarations/reconciliation.ts'
import { type Digests, EMPTY } from './digest.ts'
import { HELD_RECORDS, type Side } from './sides.ts'

/** A key, and the values that each side has for it in sorted order. */
export interface Mismatch {
  readonly key: string
  readonly expected: readonly string[]
  readonly actual: readonly string[]
}

/** The result of a comparison. */
export interface Comparison {
  /** The number of records on the larger side. */
  readonly records: number
  /** `undefined` if there are more than `DIFFERENCES_MAX`. */
  readonly mismatches: readonly Mismatch[] | undefined
}

/** A side can grow after its digests were read, and one partition can exceed `HELD_RECORDS`. */
const LISTED_RECORDS_MAX = 10 * HELD_RECORDS

/** More values for one key are not kept. They are enough to show that it is duplicated. */
const VALUES_KEPT = 3

/** Compares two sides. A mismatch for which `isIgnored` returns true is left out. */
export async function compare(
  expected: Side,
  actual: Side,
  isIgnored: (mismatch: Mismatch) => boolean,
): Promise<Comparison> {
  const digests = await readBoth(expected, actual, (side) => side.digests())
  const records = Math.max(...digests.map(countRecords))
  const mismatches: Mismatch[] = []
  for (const partitions of groupDifferingPartitions(...digests)) {
    const values = await readBoth(expected, actual, (side) => readValues(side, partitions))
    for (const mismatch of findMismatches(...values)) {
      if (!isIgnored(mismatch)) mismatches.push(mismatch)
      if (mismatches.length > DIFFERENCES_MAX) return { records, mismatches: undefined }
    }
  }
  return { records, mismatches }
}

/** Reads both sides at once, which leaves less time for changes. Neither read outlives a failure. */
async function readBoth<T>(
  expected: Side,
  actual: Side,
  read: (side: Side) => Promise<T>,
): Promise<readonly [T, T]> {
  const reads = [read(expected), read(actual)] as const
  await Promise.allSettled(reads)
  return Promise.all(reads)
}

function countRecords(digests: Digests): number {
  return [...digests.values()].reduce((total, { count }) => total + count, 0)
}

/** Returns the partitions whose digests differ, in groups that fit in memory. */
function groupDifferingPartitions(expected: Digests, actual: Digests): readonly Set<number>[] {
  const groups: Set<number>[] = []
  let room = 0
  for (const partition of new Set([...expected.keys(), ...actual.keys()])) {
    const [left, right] = [expected.get(partition) ?? EMPTY, actual.get(partition) ?? EMPTY]
    if (left.count === right.count && left.sum === right.sum) continue
    const count = Math.max(left.count, right.count)
    if (count > room) {
      groups.push(new Set())
      room = HELD_RECORDS
    }
    groups.at(-1)?.add(partition)
    room -= count
  }
  return groups
}

type ValuesByKey = ReadonlyMap<string, readonly string[]>

async function readValues(side: Side, partitions: ReadonlySet<number>): Promise<ValuesByKey> {
  const values = new Map<string, string[]>()
  let count = 0
  for await (const records of side.list(partitions)) {
    for (const { key, value } of records) {
      if (values.get(key)?.push(value) === undefined) values.set(key, [value])
    }
    count += records.length
    if (count <= LISTED_RECORDS_MAX) continue
    throw new HoldfastError('HF_HANDLER_FAILED', {
      detail: `a side listed more than ${LISTED_RECORDS_MAX} records for ${partitions.size} partitions`,
      fix: 'Check that its keys are unique and that its pages do not repeat, or compare a shorter period.',
    })
  }
  return values
}

function* findMismatches(expected: ValuesByKey, actual: ValuesByKey): Iterable<Mismatch> {
  for (const key of new Set([...expected.keys(), ...actual.keys()])) {
    const left = expected.get(key)?.toSorted() ?? []
    const right = actual.get(key)?.toSorted() ?? []
    if (left.length === right.length && left.every((value, i) => value === right[i])) continue
    yield { key, expected: left.slice(0, VALUES_KEPT), actual: right.slice(0, VALUES_KEPT) }
  }
}
