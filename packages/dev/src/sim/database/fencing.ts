/**
 * Checks fencing: once a store has seen a newer lease holder, it accepts no writes from an older
 * one.
 *
 * A lease alone is not enough, because a paused holder does not know that its lease has expired.
 * The store protects the data by recording the highest fencing token and rejecting lower ones.
 *
 * Invariants, for every resource:
 *   old-token-is-never-accepted: old-token: no write is accepted with a fencing token below the highest one previously
 *     granted or accepted.
 *   fencing-token-is-never-shared: shared-token: two holders never use the same fencing token.
 *
 * A rejected fencing token does not count toward the highest one.
 *
 * Source: Kleppmann, How to do distributed locking (2016).
 */

/** A store's decision about a fencing token. Entries are listed in commit order. */
export interface FencingEntry {
  readonly what: 'granted' | 'accepted' | 'refused'
  readonly resource: string
  readonly holder: string
  readonly token: bigint
}

/** One violation of a rule. */
export interface FencingViolation {
  readonly rule: 'old-token' | 'shared-token'
  readonly message: string
}

/** Checks a store's use of fencing tokens in a single pass. */
export function checkFencing(history: readonly FencingEntry[]): readonly FencingViolation[] {
  const violations: FencingViolation[] = []
  const newest = new Map<string, FencingEntry>()
  const holders = new Map<string, string>()
  for (const entry of history) {
    const { what, resource, holder, token } = entry
    const highest = newest.get(resource)
    if (what === 'accepted' && highest !== undefined && token < highest.token)
      violations.push({
        rule: 'old-token',
        message: `${resource}: accepted token ${token} of ${holder} after token ${highest.token} of ${highest.holder}`,
      })
    const tokenKey = JSON.stringify([resource, String(token)])
    const owner = holders.get(tokenKey)
    if (owner === undefined) holders.set(tokenKey, holder)
    else if (owner !== holder)
      violations.push({
        rule: 'shared-token',
        message: `${resource}: token ${token} is used by ${owner} and by ${holder}`,
      })
    if (what !== 'refused' && token > (highest?.token ?? -1n)) newest.set(resource, entry)
  }
  return violations
}
