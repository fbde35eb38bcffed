/** The server process of one `overload` subject. Argument: its name. */
import { serve } from '../method/child.ts'
import { loadPeer } from '../method/peers.ts'
import { freePort } from '../method/port.ts'
import { compute, concurrencyFor, isCpuBound, measureCapacity } from './load.ts'

const [, , name = ''] = process.argv
let resources = new AsyncDisposableStack()

serve({
  measureCapacity: async (capacity = 0) => ({ rate: await measureCapacity(capacity) }),
  async start(capacity = 0) {
    resources = new AsyncDisposableStack()
    return { port: await startServer(capacity) }
  },
  async stop() {
    await resources.disposeAsync()
    return {}
  },
})

/** Imports only the code under test. Returns the port. */
async function startServer(capacity: number): Promise<number> {
  if (name === 'holdfast') {
    return (await import('./holdfast.ts')).startHoldfastServer(capacity, resources)
  }
  if (name === 'hand-written') {
    return (await import('./baseline.ts')).startBaselineServer(capacity, resources)
  }
  const start = await loadPeer<(options: object) => Promise<number>>('overload.js', 'servers', name)
  return start({
    port: await freePort(),
    concurrency: concurrencyFor(capacity),
    compute: isCpuBound(capacity) ? compute : undefined,
    resources,
  })
}
