/**
 * A TCP proxy that records every byte in both directions, as a packet capture would.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

/** A running proxy. */
export interface RecordingProxy extends Disposable {
  readonly origin: string
  /** Returns the recorded bytes as Latin-1 text. */
  captured(): string
  /** Closes the open connections, as a restart would. */
  readonly cut: () => void
}

/** Starts a proxy on loopback. `target` is read for each connection, and '' refuses it. */
export async function startRecordingProxy(target: () => string): Promise<RecordingProxy> {
  const chunks: Buffer[] = []
  const sockets = new Set<Socket>()
  const forward = (from: Socket, to: Socket): void => {
    sockets.add(from)
    from.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', () => to.destroy())
    from.pipe(to)
  }
  const cut = (): void => {
    for (const socket of sockets) socket.destroy()
  }
  const server = createServer((client) => {
    if (target() === '') {
      client.destroy()
      return
    }
    const upstream = connect(Number(new URL(target()).port), '127.0.0.1')
    forward(client, upstream)
    forward(upstream, client)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    // A TCP server's address is an object.
    origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    captured: () => Buffer.concat(chunks).toString('latin1'),
    cut,
    [Symbol.dispose]: () => {
      server.close()
      cut()
    },
  }
}
