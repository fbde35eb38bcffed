/**
 * Lets a worker use the listener's connection as its `Lifeline`. Holdfast closes that connection for no timeout or
 * error of its own, unlike those that run statements.
 */
import type { Lifeline } from '../connection.ts'
import type { PgConnection } from './connection.ts'

/** Closes a connection once the listener and all who have called `keep` have released it. */
export class HeldLifeline implements Lifeline {
  readonly pid: number
  readonly port: number | undefined
  readonly ended: Promise<void>
  readonly #connection: PgConnection
  #holders = 1

  constructor(connection: PgConnection) {
    const { promise, resolve } = Promise.withResolvers<void>()
    connection.onClosed = resolve
    this.#connection = connection
    this.pid = Number(connection.processId)
    this.port = connection.session?.isPooled === false ? connection.localPort : undefined
    this.ended = promise
  }

  keep(): () => void {
    this.#holders += 1
    return () => this.#drop()
  }

  /** The listener calls it when it has no more use for the connection. */
  release(): void {
    this.#connection.unref()
    this.#drop()
  }

  #drop(): void {
    this.#holders -= 1
    if (this.#holders === 0) this.#connection.destroy()
  }
}
