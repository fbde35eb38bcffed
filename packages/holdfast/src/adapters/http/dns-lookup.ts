/**
 * Addresses of names, looked up once for all connections that wait for them.
 *
 * Intuition: fifty requests to a name that nobody has asked for yet open fifty connections, and each of them would ask
 * the name server, in a pool of four threads that the whole process shares. So whoever comes while somebody asks gets the
 * same answer. Nothing is kept after it: how long a name holds is the business of whoever resolves targets.
 *
 * Invariant: as many lookups of a name are under way as there are ways to ask for it, and everybody is answered once.
 */
import { lookup as lookUp, type LookupOptions } from 'node:dns'
import type { LookupFunction } from 'node:net'

type Told = Parameters<LookupFunction>[2]

/** A `lookup` for the connections of one process or pool. */
export function sharedLookup(): LookupFunction {
  const waiting = new Map<string, Told[]>()
  return (name, options, told) => {
    const asked = keyOf(name, options)
    const others = waiting.get(asked)
    if (others !== undefined) {
      others.push(told)
      return
    }
    const all = [told]
    waiting.set(asked, all)
    lookUp(name, options, (...answer: Parameters<Told>) => {
      waiting.delete(asked)
      for (const each of all) each(...answer)
    })
  }
}

function keyOf(name: string, { family, hints, all, order }: LookupOptions): string {
  return [name, family, hints, all, order].join(' ')
}
