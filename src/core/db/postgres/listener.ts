/**
 * The dedicated connection on which a pool listens to all of its channels. It reconnects when it is lost.
 *
 * Invariants:
 *   listener-never-gives-up: The listener never throws and never stops reconnecting. Subscribers must also poll,
 *     because notifications can be lost.
 *   reconnect-sends-empty-notification: `onNotification` is called with an empty payload after each connect, to cover
 *     notifications that were missed while disconnected.
 *   no-listening-behind-a-pooler: Behind a pooler, it listens only on a URL that was given for this purpose
 *     (`listen-url.ts`). In transaction mode, the notifications would reach whichever client has the server connection.
 */
import { Wakeup } from '../../base/async/wakeup.ts'
import { qualify } from '../framework-schema.ts'
import { afterUnref } from '../../base/world/node.ts'
import { sleep } from '../../base/world/wait.ts'
import type { Lifeline } from '../connection.ts'
import type { PgConnection } from './connection.ts'
import { HeldLifeline } from './held-lifeline.ts'

/** The delay between connection attempts, in milliseconds. */
const RECONNECT_DELAY_MS = 2_000

/** The interval between checks that the connection is still alive, in milliseconds. */
const LIVENESS_CHECK_MS = 1_000

/** A client that has watched something must not keep its process alive. */
const TIMERS = { after: afterUnref }

interface Subscriber {
  readonly channel: string
  readonly onNotification: (payload: string) => void
  readonly onLifeline: ((lifeline: Lifeline) => void) | undefined
}

/** It has a connection while it has subscribers. */
export class Listener {
  readonly #open: () => Promise<PgConnection | undefined>
  readonly #subscribers = new Set<Subscriber>()
  readonly #changed = new Wakeup()
  #stop: AbortController | undefined

  /** `open` returns `undefined` if there is no place to listen. */
  constructor(open: () => Promise<PgConnection | undefined>) {
    this.#open = open
  }

  /** Listens on a channel until the returned function is called. */
  add(
    channel: string,
    onNotification: Subscriber['onNotification'],
    onLifeline?: Subscriber['onLifeline'],
  ): () => void {
    const subscriber = { channel, onNotification, onLifeline }
    this.#subscribers.add(subscriber)
    this.#changed.signal()
    if (this.#stop === undefined) void this.#run((this.#stop = new AbortController()).signal)
    return () => {
      if (this.#subscribers.delete(subscriber) && this.#subscribers.size === 0) this.close()
    }
  }

  close(): void {
    this.#subscribers.clear()
    this.#stop?.abort()
    this.#stop = undefined
    this.#changed.signal()
  }

  async #run(stop: AbortSignal): Promise<void> {
    while (!stop.aborted) {
      try {
        const connection = await this.#open()
        if (connection === undefined) return
        const lifeline = new HeldLifeline(connection)
        await this.#listen(connection, lifeline, stop).finally(() => lifeline.release())
      } catch {
        // listener-never-gives-up: ignored, because the pool's other connections or `ListenConnector` report the
        // failure.
      }
      await sleep(TIMERS, RECONNECT_DELAY_MS, stop).catch(() => undefined)
    }
  }

  async #listen(connection: PgConnection, lifeline: Lifeline, stop: AbortSignal): Promise<void> {
    const nameOf = ({ channel }: Subscriber): string => qualify(channel, connection.session?.schema)
    connection.onNotification = (name, payload) => {
      for (const each of this.#subscribers) if (nameOf(each) === name) each.onNotification(payload)
    }
    const served = new WeakSet<Subscriber>()
    while (connection.isAlive && !stop.aborted) {
      const next = [...this.#subscribers].find((each) => !served.has(each))
      if (next === undefined) {
        await this.#changed.wait(TIMERS, LIVENESS_CHECK_MS)
        continue
      }
      // The server must not end a lifeline while the event loop is blocked.
      const isLifeline = next.onLifeline !== undefined && lifeline.port !== undefined
      const setting = isLifeline ? 'set idle_session_timeout = 0; ' : ''
      await connection.script(`${setting}listen "${nameOf(next)}"`)
      served.add(next)
      next.onLifeline?.(lifeline)
      next.onNotification('')
    }
  }
}
