/**
 * A duplex stream that connects `pg` to an embedded database in place of a socket.
 *
 * `pg` writes the messages of a statement together, so each statement is one exchange. The next
 * write waits until the previous response has been pushed.
 */
import { Duplex } from 'node:stream'
import { isError } from '../../base/errors/is-error.ts'
import type { Engine } from './engine.ts'

/** The stream that `pg` uses as its socket. */
export class PgliteStream extends Duplex {
  readonly #engine: Engine

  constructor(engine: Engine) {
    super()
    this.#engine = engine
    const onLost = (error: Error): void => {
      this.destroy(error)
    }
    engine.onLost = onLost
  }

  /** Part of the socket interface that `pg` expects. It succeeds immediately. */
  connect(): void {
    queueMicrotask(() => this.emit('connect'))
  }

  /** Part of the socket interface that `pg` expects. It has no effect. */
  setNoDelay(): void {}

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: (error?: Error) => void): void {
    void this.#exchange(chunk, done)
  }

  override _writev(
    chunks: readonly { readonly chunk: Buffer }[],
    done: (error?: Error) => void,
  ): void {
    void this.#exchange(Buffer.concat(chunks.map(({ chunk }) => chunk)), done)
  }

  async #exchange(bytes: Buffer, done: (error?: Error) => void): Promise<void> {
    try {
      const { buffer, byteOffset, length } = await this.#engine.exchange(bytes)
      if (length > 0) this.push(Buffer.from(buffer, byteOffset, length))
      done()
    } catch (error) {
      done(isError(error) ? error : new Error(String(error)))
    }
  }
}
