/**
 * The end of a connection on which the last word was written.
 *
 * Intuition: who closes a socket while more comes in resets the connection, and a reset takes away what the
 * other end has not read yet. So whoever has said all listens on, heeds nothing of it, and closes when the
 * other end has hung up, too.
 *
 * Invariants:
 *   H1. What was written before arrives if the other end takes it within `lingerMs`, whatever that sends.
 *   H2. The connection is gone after `lingerMs`, whether the other end hangs up or not.
 *   H3. Whatever goes wrong with it meanwhile is nobody's business: an error without a listener ends the process.
 */
import type { Duplex } from 'node:stream'
import { afterIfAlive } from '../../world/index.ts'

/** Long enough for an answer of a few lines, in ms. */
const SHORT_MS = 1_000

/** Says no more on this socket, and closes it once that has arrived. */
export function hangUp(socket: Duplex, lingerMs: number = SHORT_MS): void {
  const cancel = afterIfAlive(lingerMs, () => socket.destroy())
  socket.removeAllListeners('data').on('data', ignore).on('error', ignore).once('close', cancel)
  socket.resume().end()
}

function ignore(): void {}
