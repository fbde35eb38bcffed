/**
 * A TCP proxy that adds a delay to each round trip. Arguments: the server's port on loopback, and the delay in ms.
 *
 * It holds only what the client sends, so a round trip is delayed once, however many writes the response takes.
 * Timers are too coarse: they added 1.5 ms instead of 1. The proxy therefore sleeps in short steps, between which it
 * serves its sockets. `takeDelay` reports how long the chunks were really held.
 */
import { connect, createServer, type Socket } from 'node:net'
import { serve } from './child.ts'
import { freePort } from './port.ts'

const [serverPort = 0, delayMs = 0] = process.argv.slice(2).map(Number)
/** Each step costs CPU time, so a long delay takes longer steps. */
const sleepStepMs = Math.max(0.1, delayMs / 50)

const held: { readonly server: Socket; readonly chunk: Buffer; readonly sinceMs: number }[] = []
const neverNotified = new Int32Array(new SharedArrayBuffer(4))
let released = { count: 0, totalMs: 0 }

function releaseDue(): void {
  for (let next = held[0]; next !== undefined; next = held[0]) {
    const heldMs = performance.now() - next.sinceMs
    if (heldMs < delayMs) return
    held.shift()
    next.server.write(next.chunk)
    released.count += 1
    released.totalMs += heldMs
  }
}

function sleepAndRelease(): void {
  Atomics.wait(neverNotified, 0, 0, sleepStepMs)
  releaseDue()
  if (held.length > 0) setImmediate(sleepAndRelease)
}

function relay(client: Socket): void {
  const server = connect({ host: '127.0.0.1', port: serverPort, noDelay: true })
  client.on('data', (chunk: Buffer) => {
    held.push({ server, chunk, sinceMs: performance.now() })
    if (held.length === 1) setImmediate(sleepAndRelease)
  })
  server.pipe(client)
  // An error is followed by `close`, through which the other side learns of it.
  client.on('error', () => {}).on('close', () => server.destroy())
  server.on('error', () => {}).on('close', () => client.destroy())
}

const port = await freePort()
createServer({ noDelay: true }, relay).listen(port, '127.0.0.1', () =>
  serve({
    port: async () => ({ port }),
    /** Returns the mean delay since the last call. */
    async takeDelay() {
      const { count, totalMs } = released
      released = { count: 0, totalMs: 0 }
      return { addedMs: totalMs / count }
    },
  }),
)
