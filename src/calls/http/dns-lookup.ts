/**
 * Coalesces concurrent DNS lookups for the same host name.
 *
 * Fifty concurrent requests to a new host open fifty connections, and each would run its own lookup
 * in the four-thread pool that the whole process shares. Here, lookups that start while an
 * identical one is in flight share its result. Results are not cached, because that is the job of
 * service discovery.
 *
 * Invariant: at most one lookup is in flight per host name and set of options, and each callback is
 * called once.
 */
import { lookup as lookUp, type LookupOptions } from 'node:dns'
import type { LookupFunction } from 'node:net'

type LookupCallback = Parameters<LookupFunction>[2]

/** Creates a coalescing `lookup` function for the connections of a process or pool. */
export function createSharedLookup(): LookupFunction {
  const waiting = new Map<string, LookupCallback[]>()
  return (name, options, callback) => {
    const key = lookupKey(name, options)
    const others = waiting.get(key)
    if (others !== undefined) {
      others.push(callback)
      return
    }
    const all = [callback]
    waiting.set(key, all)
    lookUp(name, options, (...result: Parameters<LookupCallback>) => {
      waiting.delete(key)
      for (const each of all) each(...result)
    })
  }
}

function lookupKey(name: string, { family, hints, all, order }: LookupOptions): string {
  return [name, family, hints, all, order].join(' ')
}
