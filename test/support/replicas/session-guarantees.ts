/**
 * Checks session guarantees: read-your-writes, monotonic reads and bounded staleness.
 *
 * Every write records the version that it created, and every read records the version that it saw.
 * The guarantees then reduce to comparing numbers, and staleness is the time since the first write
 * that a read missed.
 *
 * Invariants, for every key:
 *   sessions-read-their-own-writes: own-write: a read sees at least the highest version that its session has written.
 *   session-reads-are-monotonic: monotonic: a read sees at least the highest version that its session has read.
 *   read-staleness-is-bounded: stale: a read sees every write that was acknowledged more than `stalenessMaxMs` before
 *     the read began. Later acknowledgements are ignored, so there are no false positives.
 *   versions-are-never-invented: invented: a read sees either version 0, which precedes all writes, or a version that
 *     was written. A write with an unknown outcome counts as written.
 *
 * A session runs one operation at a time, so its entries must be in order. The check takes linear
 * time, apart from sorting the writes of each key.
 *
 * Source: Terry et al., Session Guarantees for Weakly Consistent Replicated Data (1994).
 */
import { FindingCollector, type Findings, validateLength } from '../histories/finding.ts'

/** A read or a write of one key in one session. */
export interface SessionEntry {
  readonly session: string
  readonly what: 'read' | 'write'
  readonly key: string
  /** Increases with each write of the key, and is 0 before the first write. */
  readonly version: number
  /** When the operation started, in milliseconds. */
  readonly startedAtMs: number
  /**
   * When the operation completed, in milliseconds. Absent for a write that was not acknowledged.
   */
  readonly endedAtMs?: number
}

/** The rules that `checkSessions` verifies. */
export type SessionRule = 'own-write' | 'monotonic' | 'stale' | 'invented'

/** A version and the index of the entry that it came from. */
interface Watermark {
  readonly version: number
  readonly entry: number
}

/** Checks the reads of each session. Staleness is checked only if `stalenessMaxMs` is set. */
export function checkSessions(
  history: readonly SessionEntry[],
  { stalenessMaxMs = Infinity }: { readonly stalenessMaxMs?: number } = {},
): Findings<SessionRule> {
  validateLength(history)
  const collector = new FindingCollector<SessionRule>()
  const versions = indexWrites(history)
  const highestWritten = new Map<string, Watermark>()
  const highestRead = new Map<string, Watermark>()
  for (const [entry, each] of history.entries()) {
    const sessionKey = JSON.stringify([each.session, each.key])
    if (each.what === 'write') {
      if (each.endedAtMs !== undefined)
        advanceWatermark(highestWritten, sessionKey, { version: each.version, entry })
      continue
    }
    const report = (rule: SessionRule, suffix: string, others: readonly number[]): void => {
      const message = `session ${each.session} read version ${each.version} of ${each.key}${suffix}`
      collector.report(rule, message, [...others, entry])
    }
    const [own, seen] = [highestWritten.get(sessionKey), highestRead.get(sessionKey)]
    if (own !== undefined && each.version < own.version)
      report('own-write', ` after it wrote version ${own.version}`, [own.entry])
    if (seen !== undefined && each.version < seen.version)
      report('monotonic', ` after it read version ${seen.version}`, [seen.entry])
    const keyWrites = versions.get(each.key)
    if (each.version !== 0 && keyWrites?.has(each.version) !== true)
      report('invented', ', which was never written', [])
    const missed = keyWrites?.firstMissedWrite(each.version)
    const staleMs = each.startedAtMs - (missed?.endedAtMs ?? Infinity)
    if (missed !== undefined && staleMs > stalenessMaxMs)
      report(
        'stale',
        `, but version ${missed.version} was acknowledged ${staleMs} ms earlier, which exceeds the limit of ${stalenessMaxMs} ms`,
        [missed.entry],
      )
    advanceWatermark(highestRead, sessionKey, { version: each.version, entry })
  }
  return collector.result()
}

function advanceWatermark(
  watermarks: Map<string, Watermark>,
  sessionKey: string,
  watermark: Watermark,
): void {
  if (watermark.version > (watermarks.get(sessionKey)?.version ?? -Infinity))
    watermarks.set(sessionKey, watermark)
}

interface Write extends Watermark {
  readonly endedAtMs: number
}

/** The writes of one key. */
class WriteIndex {
  /**
   * Sorted by version. Each element holds the earliest acknowledged write at that version or above.
   */
  readonly #earliestFrom: readonly { readonly version: number; readonly earliest: Write }[]
  readonly #versions: ReadonlySet<number>

  constructor(writes: readonly Write[]) {
    const descending = writes.toSorted((a, b) => b.version - a.version)
    let earliest = descending[0]
    this.#earliestFrom = descending
      .flatMap((write) => {
        if (earliest === undefined || write.endedAtMs < earliest.endedAtMs) earliest = write
        return [{ version: write.version, earliest }]
      })
      .toReversed()
    this.#versions = new Set(writes.map(({ version }) => version))
  }

  has(version: number): boolean {
    return this.#versions.has(version)
  }

  /** Returns the earliest acknowledged write above the given version. */
  firstMissedWrite(version: number): Write | undefined {
    let [low, high] = [0, this.#earliestFrom.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.#earliestFrom[middle]?.version ?? 0) > version) high = middle
      else low = middle + 1
    }
    return this.#earliestFrom[low]?.earliest
  }
}

function indexWrites(history: readonly SessionEntry[]): ReadonlyMap<string, WriteIndex> {
  const writes = history.flatMap(({ what, key, version, endedAtMs = Infinity }, entry) =>
    what === 'write' ? [{ key, version, endedAtMs, entry }] : [],
  )
  const byKey = Map.groupBy(writes, ({ key }) => key)
  return new Map([...byKey].map(([key, list]) => [key, new WriteIndex(list)]))
}
