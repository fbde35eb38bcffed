/**
 * A dedicated PostgreSQL connection for LISTEN that reconnects when it is lost.
 *
 * Invariants:
 *   E1. The listener never throws and never stops reconnecting. Subscribers must also poll, because
 *       notifications can be lost.
 *   E2. `onNotification` is called once after each connect, to cover notifications that were missed
 *       while disconnected.
 *   E3. Behind a pooler, it does not listen. The pooler would pass the notifications to whichever
 *       client has the server connection next.
 */
import { qualify } from '../../db/index.ts'
import { nodeTimers, sleep } from '../../base/world/index.ts'
import type { PgConnection } from './connection.ts'

/** The delay between connection attempts, in milliseconds. */
const RECONNECT_DELAY_MS = 2_000

/** The interval between checks that the connection is still alive, in milliseconds. */
const LIVENESS_CHECK_MS = 1_000

/** Listens on a channel until the returned function is called. */
export function listenOn(
  open: () => Promise<PgConnection>,
  channel: string,
  onNotification: () => void,
): () => void {
  const stop = new AbortController()
  void listenWithReconnect(open, channel, onNotification, stop.signal)
  return () => stop.abort()
}

async function listenWithReconnect(
  open: () => Promise<PgConnection>,
  channel: string,
  onNotification: () => void,
  stop: AbortSignal,
): Promise<void> {
  while (!stop.aborted) {
    try {
      const connection = await open()
      if (connection.session?.isPooled === true) return connection.endInBackground()
      await listenUntilClosed(connection, channel, onNotification, stop)
    } catch {
      // E1: ignored, because the pool's other connections report the same failure.
    }
    await sleep(nodeTimers, RECONNECT_DELAY_MS, stop).catch(() => undefined)
  }
}

async function listenUntilClosed(
  connection: PgConnection,
  channel: string,
  onNotification: () => void,
  stop: AbortSignal,
): Promise<void> {
  try {
    connection.onNotification = onNotification
    await connection.script(`listen "${qualify(channel, connection.session?.schema)}"`)
    onNotification()
    while (connection.isAlive && !stop.aborted) {
      await sleep(nodeTimers, LIVENESS_CHECK_MS, stop).catch(() => undefined)
    }
  } finally {
    connection.destroy()
  }
}
