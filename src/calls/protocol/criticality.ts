/**
 * The `holdfast-criticality` header, which propagates the importance of a request from the first
 * caller to the last callee.
 *
 * An overloaded service sheds the least critical requests first. If each service chose the
 * criticality of its own calls, a background job would become critical two calls later. The value
 * is therefore inherited, and an edge or header can lower it but never raise it.
 *
 * Invariants:
 *   criticality-never-rises: The criticality of a call is never higher than that of the work that made it.
 *   one-priority-level-per-trace: All calls of one trace have the same priority level, so they are admitted or shed
 *     together. If each of a task's four calls were admitted independently with probability 1/2, only one task in 16
 *     would complete. If the caller names a user, all calls for that user have the same level for an hour.
 *
 * Based on Google SRE, chapter 21. The levels within a class come from DAGOR (Zhou et al., SoCC
 * 2018).
 */
import type { Criticality } from '../../core/model/criticality.ts'
import { criticalities, priorityLevel } from '../policy/admission.ts'
import { hash32 } from '../../core/http/hash.ts'

/** The criticality of work that does not specify one. */
const DEFAULT: Criticality = 'critical'

/** Returns the lower of two criticalities. `undefined` imposes no limit. */
export function lowerCriticality(
  one: Criticality | undefined,
  other: Criticality | undefined,
): Criticality {
  if (one === undefined || other === undefined) return one ?? other ?? DEFAULT
  return criticalities.indexOf(one) < criticalities.indexOf(other) ? one : other
}

/**
 * Parses the criticality in a header and ignores its parameters. An unknown value gives the
 * default.
 */
export function readCriticality(text: string | undefined): Criticality {
  if (text === undefined) return DEFAULT
  const known = criticalities.find((each) => each === text)
  if (known !== undefined || !text.includes(';')) return known ?? DEFAULT
  return readCriticality(text.split(';', 1)[0])
}

/**
 * Returns a user's priority within a class. It changes every hour, so that the same users are not
 * always shed first.
 */
export function computeUserPriority(user: string, wallMs: number): number {
  return hash32(user, Math.floor(wallMs / HOUR_MS)) % USER_PRIORITIES
}

const HOUR_MS = 3_600_000
const USER_PRIORITIES = 128

/**
 * Parses the user priority from the `;u=37` parameter. Returns `undefined` if it is absent or
 * invalid.
 */
export function readUserPriority(text: string | undefined): number | undefined {
  if (text?.includes(';') !== true) return undefined
  const userPriority = Number(/;\s*u=(\d{1,3})\s*(?:;|$)/.exec(text)?.[1] ?? USER_PRIORITIES)
  return userPriority < USER_PRIORITIES ? userPriority : undefined
}

/** Formats the header, or returns `undefined` if it would only state the default. */
export function writeCriticality(
  criticality: Criticality,
  userPriority: number | undefined,
): string | undefined {
  if (userPriority !== undefined) return `${criticality};u=${userPriority}`
  return criticality === DEFAULT ? undefined : criticality
}

/**
 * Returns the admission level. Within a class, it depends on the user priority, or on the trace ID
 * if there is none.
 */
export function admissionLevel(
  criticality: Criticality,
  userPriority: number | undefined,
  traceId: string,
): number {
  return priorityLevel(criticality, userPriority ?? priorityOfTrace(traceId))
}

/** Returns the priority within a class of a request that has no user. */
export function priorityOfTrace(traceId: string): number {
  return Number.parseInt(traceId.slice(0, 2), 16) % USER_PRIORITIES
}
