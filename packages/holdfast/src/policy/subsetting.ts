/**
 * The endpoints of a large fleet with which one process has to do.
 *
 * Intuition: a thousand callers, each connected with a thousand instances, hold a million connections that carry
 * nearly nothing, and none of them is asked often enough to be known. So each caller keeps to some of them, by
 * a number of its own: every one has others, and all instances get about the same share.
 *
 * Invariants:
 *   S1. All of them up to `endpointsMax`, and else so many, in the order in which they were named.
 *   S2. It depends on the names and the seed alone: where one instance comes or goes, at most one other
 *       takes or leaves its place.
 *
 * Source: rendezvous hashing (Thaler and Ravishankar, 1998), as gRPC's proposal A68 has it. Rejected: the
 * subsets of Google's SRE book, which need to know how many callers there are, and which of them this one is.
 */
import { hash32 } from './hash.ts'

/** The endpoints of this process. */
export function subsetOf(
  origins: readonly string[],
  { endpointsMax, seed }: { readonly endpointsMax: number; readonly seed: number },
): readonly string[] {
  if (origins.length <= endpointsMax) return origins
  const byScore = origins
    .map((origin) => ({ origin, score: hash32(origin, seed) }))
    .toSorted((left, right) => right.score - left.score)
  const own = new Set(byScore.slice(0, endpointsMax).map(({ origin }) => origin))
  return origins.filter((origin) => own.has(origin))
}
