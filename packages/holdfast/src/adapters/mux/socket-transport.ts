/**
 * Adapts a Node.js socket to the `Transport` of a mux connection.
 *
 * Invariants:
 *   K1. A connection with nothing in flight does not keep the process alive.
 *   K2. An ended connection is destroyed within `LINGER_MS_MAX`, whether or not the peer reads.
 */
import type { Socket } from 'node:net'
import {
  afterUnref,
  afterMicrotasks,
  afterIo,
  nodeClock,
  nodeTimers,
} from '../../base/world/index.ts'
import type { Connection, Environment, Transport } from './connection.ts'

/** How long a closing socket may take to send its remaining bytes, in milliseconds. */
export const LINGER_MS_MAX = 5_000

/** The real clock and event loop, used by both the client and the server. */
export const nodeEnvironment: Environment = {
  clock: nodeClock,
  timers: nodeTimers,
  atEndOfTick: afterIo,
  afterPromises: afterMicrotasks,
}

/** Wraps a socket in a `Transport`. */
export function createSocketTransport(socket: Socket): Transport {
  return {
    write: (bytes) => socket.write(bytes),
    end() {
      const cancel = afterUnref(LINGER_MS_MAX, () => socket.destroy())
      socket.once('close', cancel).destroySoon()
    },
    destroy: () => socket.destroy(),
    pause: () => socket.pause(),
    resume: () => socket.resume(),
    setReferenced: (isReferenced) => (isReferenced ? socket.ref() : socket.unref()),
  }
}

/**
 * Forwards socket events to the connection. `head` holds any bytes that arrived right after the
 * upgrade.
 */
export function attachSocket(
  socket: Socket,
  connection: Connection,
  {
    head,
    idleMs,
    onIdle,
  }: { readonly head: Buffer; readonly idleMs: number; readonly onIdle: () => void },
): void {
  let reason = 'the peer closed the connection'
  socket.setNoDelay(true).setKeepAlive(true, idleMs)
  socket.on('data', (chunk: Buffer) => connection.receive(chunk))
  socket.on('drain', () => connection.onDrain())
  socket.on('error', (error) => {
    reason = error.message
  })
  socket.on('end', () => connection.onDisconnect(reason))
  const cancel = watchIdle(connection, idleMs, onIdle)
  socket.on('close', () => {
    cancel()
    connection.onDisconnect(reason)
  })
  if (head.length > 0) connection.receive(head)
}

/** Calls `onIdle` after nothing has been received for between `idleMs` and twice `idleMs`. */
function watchIdle(connection: Connection, idleMs: number, onIdle: () => void): () => void {
  let lastReceiveCount = connection.receiveCount
  let cancel = afterUnref(idleMs, check)
  function check(): void {
    cancel = afterUnref(idleMs, check)
    if (connection.receiveCount === lastReceiveCount) onIdle()
    lastReceiveCount = connection.receiveCount
  }
  return () => cancel()
}
