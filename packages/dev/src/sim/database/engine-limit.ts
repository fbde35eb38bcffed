/**
 * Describes a statement whose behavior on a real server the database engine did not reproduce.
 */

/** A statement that met a limit of the database engine. */
export interface EngineLimit {
  /** The start of its text. */
  readonly statement: string
  /** What happened, such as `it waited for a lock`. */
  readonly reason: string
  /**
   * True if the statement got an outcome that the simulator made up, or that the seed does not
   * determine. A failure later in that run is then not reported as a violation.
   */
  readonly isUnreliable: boolean
}

/** The most limits that a result lists. */
const LIMITS_MAX = 50

/** Removes duplicates, and puts those first that make a run unreliable. */
export function mergeLimits(limits: readonly EngineLimit[]): readonly EngineLimit[] {
  const distinct = new Map(limits.map((each) => [`${each.reason} ${each.statement}`, each]))
  return [...distinct.values()]
    .toSorted((one, other) => Number(other.isUnreliable) - Number(one.isUnreliable))
    .slice(0, LIMITS_MAX)
}
