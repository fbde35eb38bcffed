/**
 * Subsetting: limits each process to a stable subset of a large service's endpoints.
 *
 * A thousand callers connected to a thousand instances would hold a million nearly idle
 * connections, and no caller would use an endpoint often enough to measure it. Each caller
 * therefore selects a subset with its own seed. The subsets differ, and all instances receive about
 * the same load.
 *
 * Invariants:
 *   subset-size-is-fixed: The subset has min(endpoints, `endpointsMax`) endpoints, in their original order.
 *   subset-is-stable: The subset depends only on the addresses and the seed. Adding or removing one instance changes at
 *     most one other member.
 *
 * Source: rendezvous hashing (Thaler and Ravishankar, 1998), as in gRPC proposal A68.
 *
 * Rejected alternative: the deterministic subsetting of the Google SRE book, which requires the
 * number of callers and this caller's index.
 */
import { hash32 } from '../../core/http/hash.ts'

/** Returns the endpoints that this process should use. */
export function selectSubset(
  origins: readonly string[],
  { endpointsMax, seed }: { readonly endpointsMax: number; readonly seed: number },
): readonly string[] {
  if (origins.length <= endpointsMax) return origins
  const byScore = origins
    .map((origin) => ({ origin, score: hash32(origin, seed) }))
    .toSorted((left, right) => right.score - left.score)
  const selected = new Set(byScore.slice(0, endpointsMax).map(({ origin }) => origin))
  return origins.filter((origin) => selected.has(origin))
}
