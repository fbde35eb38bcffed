/**
 * Closes a socket without losing the data that was last written to it.
 *
 * Closing a socket while data is still arriving sends a TCP reset, which discards whatever the peer
 * has not read yet. A lingering close instead ends the write side, discards incoming data, and
 * waits for the peer to close.
 *
 * Invariants:
 *   written-data-survives-closing: Written data arrives if the peer reads it within `LINGER_MS`, regardless of what the
 *     peer sends.
 *   lingering-is-bounded: The socket is destroyed after `LINGER_MS`, whether or not the peer has closed it.
 *   lingering-ignores-socket-errors: Socket errors during this time are ignored, because an error without a listener
 *     would crash the process.
 */
import type { Duplex } from 'node:stream'
import { afterUnref } from '../../base/world/node.ts'

/** The linger time, which is long enough for a short response. */
const LINGER_MS = 1_000

/**
 * Ends the write side of the socket, and destroys it if the peer has not closed it within
 * `LINGER_MS`.
 */
export function lingeringClose(socket: Duplex): void {
  const cancel = afterUnref(LINGER_MS, () => socket.destroy())
  socket.removeAllListeners('data').on('data', ignore).on('error', ignore).once('close', cancel)
  socket.resume().end()
}

function ignore(): void {}
