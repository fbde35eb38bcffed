/**
 * The Redis names that the adapter uses and that the generated permissions refer to.
 */

/** Returns the start of every key and notification channel of an edge. */
export function edgePrefix(prefix: string, edge: string): string {
  return `${prefix}:${edge}:`
}

/** Returns the key that records a service's database. It is no key of an edge, whose name has a '>'. */
export function ownerKey(prefix: string, service: string): string {
  return `${prefix}:${service}:database`
}
