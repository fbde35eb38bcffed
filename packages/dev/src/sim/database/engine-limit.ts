/**
 * Keeps track of the statements whose behavior on a real server the database engine did not reproduce.
 *
 * Invariants:
 *   invented-outcomes-are-not-violations: A failure that follows an invented outcome, or one that the seed does not
 *     determine, is not reported as a violation.
 *   hidden-errors-do-not-count: An invented error does not count while Holdfast hides it by trying again. The committed
 *     history is then the one that PostgreSQL gives if the first attempt starts later.
 */
import type { TelemetryEvent } from 'holdfast/internal'

/** Something that a run could not check on its database engine. */
export interface EngineLimit {
  /** The start of a statement's text, or the name of a service. */
  readonly subject: string
  /** What happened, such as `it waited for a lock`. */
  readonly reason: string
  /**
   * True if a statement got an outcome that the simulator made up, or that the seed does not
   * determine. A failure later in that run is then not reported as a violation.
   */
  readonly isUnreliable: boolean
  /** The engine that does not have this limit, if there is one. */
  readonly coveredBy?: 'pglite' | 'postgres'
}

/** The most limits that a result lists. */
const LIMITS_MAX = 50

/** Removes duplicates, and puts those first that make a run unreliable. */
export function mergeLimits(limits: readonly EngineLimit[]): readonly EngineLimit[] {
  const all = limits.toSorted((one, other) => Number(other.isUnreliable) - Number(one.isUnreliable))
  const groups = Map.groupBy(all, ({ reason, subject }) => `${reason} ${subject}`)
  return [...groups.values()].flatMap((group) => group.slice(0, 1)).slice(0, LIMITS_MAX)
}

/** The limits that one run has met. */
export class EngineLimits {
  list: readonly EngineLimit[] = []
  /** The invented errors that Holdfast may still hide, by the trace of their request (hidden-errors-do-not-count). */
  readonly #hidden = new Map<string, EngineLimit>()

  /** True if a failure from now on may be impossible on a real server (invented-outcomes-are-not-violations). */
  get isUnreliable(): boolean {
    return this.list[0]?.isUnreliable === true
  }

  get hasInventedError(): boolean {
    return this.list.some(({ isUnreliable, coveredBy }) => isUnreliable && coveredBy === 'postgres')
  }

  add(limit: EngineLimit): void {
    this.list = mergeLimits([...this.list, limit])
  }

  /** Adds the limit only if the request with this trace ID fails (hidden-errors-do-not-count). */
  addIfRequestFails(traceId: string, limit: EngineLimit): void {
    this.#hidden.set(traceId, limit)
  }

  onTelemetry(event: TelemetryEvent): void {
    if (event.type !== 'request.completed') return
    const limit = this.#hidden.get(event.traceId)
    if (limit !== undefined && event.status >= 500) this.add(limit)
  }
}
