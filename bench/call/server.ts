/**
 * The serving process of one subject of the call bench. Arguments: its name and, for those who need one,
 * the URL of a database.
 */
import { serve } from '../method/child.ts'
import { cpuUs } from '../method/cpu.ts'
import { peerNamed } from '../method/peer.ts'
import { freePort } from '../method/port.ts'
import { held } from './held.ts'

const [, , name = '', url = ''] = process.argv
const port = await served()

serve({
  port: async () => ({ port }),
  cpu: async () => ({ us: cpuUs() }),
  held: async () => held(),
})

/** A process loads what it measures and nothing else. */
async function served(): Promise<number> {
  if (name === 'framed socket, by hand') return (await import('./framed.ts')).serveFramed()
  if (!name.startsWith('holdfast')) return peerPort()
  return url === ''
    ? (await import('./echo.ts')).serveEcho()
    : (await import('./keyed.ts')).serveKeyed(url)
}

async function peerPort(): Promise<number> {
  // The peers' modules are JavaScript; `peerNamed` saw that this is a function.
  const start = (await peerNamed('echo.js', 'servers', name)) as (port: number) => Promise<number>
  return start(await freePort())
}
