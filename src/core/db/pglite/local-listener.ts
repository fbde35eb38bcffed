/**
 * Listens to the notifications of an embedded database. Its only session sends them, and also receives them.
 */
import { AsyncResource } from 'node:async_hooks'
import type { PgConnection } from '../postgres/connection.ts'

interface Subscriber {
  readonly channel: string
  readonly onNotification: (payload: string) => void
}

/** The subscribers of one embedded database. */
export class LocalListener {
  readonly #subscribers = new Set<Subscriber>()
  /** The channels on which the session listens. */
  readonly #channels = new Set<string>()

  /** Like `Listener.add`. The session listens before its next transaction, so it misses no notification. */
  add(channel: string, onNotification: (payload: string) => void): () => void {
    // Otherwise it would run in the context of the transaction that has notified.
    const subscriber = { channel, onNotification: AsyncResource.bind(onNotification) }
    this.#subscribers.add(subscriber)
    queueMicrotask(() => subscriber.onNotification(''))
    return () => void this.#subscribers.delete(subscriber)
  }

  /** Call it when the session has been reset or replaced. */
  onSessionReset(): void {
    this.#channels.clear()
  }

  /** Makes the idle session listen on all channels. It never rejects, because subscribers also poll. */
  async prepare(connection: PgConnection): Promise<void> {
    const wanted = new Set(this.#subscribers.values().map(({ channel }) => channel))
    const missing = [...wanted.difference(this.#channels)]
    if (missing.length === 0) return
    connection.onNotification = (channel, payload) => {
      for (const each of this.#subscribers)
        if (each.channel === channel) each.onNotification(payload)
    }
    for (const channel of missing) this.#channels.add(channel)
    const script = missing.map((channel) => `listen "${channel}"`).join('; ')
    await connection.script(script).catch(() => this.onSessionReset())
  }
}
