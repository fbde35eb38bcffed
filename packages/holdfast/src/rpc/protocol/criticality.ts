/**
 * Criticality: how much it matters that a call is served, from the first caller to the last callee.
 *
 * Intuition: under overload a service refuses the least important first. If each hop chose anew, a
 * background job would become critical two hops down; so the word travels with the work, and an edge
 * or a header may lower it and never raise it.
 *
 * Invariants:
 *   R1. The criticality of a call is never above that of the work that made it.
 *   R2. All calls of one trace have one level, so that they live or die together: of a task with four
 *       calls, each admitted with chance one half, one in sixteen would be done. Where somebody said for
 *       whom they are, all calls for one user have one level, for an hour.
 *
 * Source: Google SRE, chapter 21; the levels within a class from DAGOR (Zhou et al., SoCC 2018).
 */
import type { Criticality } from '../../model/index.ts'
import { criticalities, hash32, levelOf } from '../../policy/index.ts'

/** What work claims that nobody classified. */
const DEFAULT: Criticality = 'critical'

/** The lower of two claims; `undefined` claims nothing. */
export function lower(one: Criticality | undefined, other: Criticality | undefined): Criticality {
  if (one === undefined || other === undefined) return one ?? other ?? DEFAULT
  return criticalities.indexOf(one) < criticalities.indexOf(other) ? one : other
}

/** The claim in a header, whatever stands behind it. What is not one of the four words claims nothing. */
export function readCriticality(text: string | undefined): Criticality {
  if (text === undefined) return DEFAULT
  const known = criticalities.find((each) => each === text)
  if (known !== undefined || !text.includes(';')) return known ?? DEFAULT
  return readCriticality(text.split(';', 1)[0])
}

/** A rank within a class: the same for a user, for an hour. Then it is another's turn to be refused first. */
export function rankOf(user: string, wallMs: number): number {
  return hash32(user, Math.floor(wallMs / HOUR_MS)) % RANKS
}

const HOUR_MS = 3_600_000
const RANKS = 128

/** The rank in a header, as `;u=37` behind the word; `undefined` where nobody named one. */
export function readRank(text: string | undefined): number | undefined {
  if (text?.includes(';') !== true) return undefined
  const rank = Number(/;\s*u=(\d{1,3})\s*(?:;|$)/.exec(text)?.[1] ?? RANKS)
  return rank < RANKS ? rank : undefined
}

/** The header, or `undefined` where it goes without saying. */
export function writeCriticality(
  criticality: Criticality,
  rank: number | undefined,
): string | undefined {
  if (rank !== undefined) return `${criticality};u=${rank}`
  return criticality === DEFAULT ? undefined : criticality
}

/** The level at the door: the class, and within it the rank of the user, or else one that the whole trace shares. */
export function levelIn(
  criticality: Criticality,
  rank: number | undefined,
  traceId: string,
): number {
  return levelOf(criticality, rank ?? Number.parseInt(traceId.slice(0, 2), 16))
}
