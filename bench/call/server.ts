/**
 * The server process of the `call` and `growth` benchmarks. Arguments: the subject's name, and the
 * folder of the certificates if the subject uses mutual TLS, or the collector if it uses telemetry.
 */
import { serve } from '../method/child.ts'
import { loadPeer } from '../method/peers.ts'
import { freePort } from '../method/port.ts'
import { cpuUs } from '../method/usage.ts'

const [, , name = '', certs] = process.argv
const port = await startServer()

serve({
  port: async () => ({ port }),
  cpu: async () => ({ cpuUs: cpuUs() }),
})

/** Imports only the code under test. Returns the port. */
async function startServer(): Promise<number> {
  if (name === 'holdfast, telemetry')
    return (await import('./observed-echo.ts')).startObservedServer(certs ?? '')
  if (name.startsWith('holdfast')) return (await import('./echo.ts')).startEchoServer(certs)
  type Factory = (port: number, certs?: string) => Promise<number>
  const start = await loadPeer<Factory>('call.js', 'servers', name)
  return start(await freePort(), certs)
}
