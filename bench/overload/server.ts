/**
 * The serving process of one subject of the overload bench. Argument: its name.
 */
import { serve } from '../method/child.ts'
import { peerNamed } from '../method/peer.ts'
import { freePort } from '../method/port.ts'
import { atOnceOf, compute, computes, possible } from './load.ts'

/** Long enough for fifteen calls of one place. */
const POSSIBLE_MS = 150

const [, , name = ''] = process.argv
/** What ends with the present load. */
let load = new AsyncDisposableStack()

serve({
  possible: async (capacity = 0) => ({ rate: await possible(capacity, POSSIBLE_MS) }),
  async begin(capacity = 0) {
    load = new AsyncDisposableStack()
    return { port: await served(capacity) }
  },
  async end() {
    await load.disposeAsync()
    return {}
  },
})

/** Loads what is measured and nothing else. */
async function served(capacity: number): Promise<number> {
  if (name === 'hand-written') return (await import('./floor.ts')).serveFloor(capacity, load)
  if (name === 'holdfast') return (await import('./holdfast.ts')).serveSlow(capacity, load)
  const service = {
    port: await freePort(),
    atOnce: atOnceOf(capacity),
    compute: computes(capacity) ? compute : undefined,
    load,
  }
  // The peers' modules are JavaScript; `peerNamed` saw that this is a function.
  const start = (await peerNamed('overload.js', 'servers', name)) as (
    of: typeof service,
  ) => Promise<number>
  return start(service)
}
