/** Counts consumed events, so that a sample can wait for its last event. */

const TIMEOUT_MS = 60_000

/** A counter that supports one waiter at a time. */
export class EventCounter {
  count = 0
  #onIncrement = (): void => {}

  /** Records one consumed event. */
  increment(): void {
    this.count += 1
    this.#onIncrement()
  }

  /** Resolves when the counter reaches `count`. @throws after one minute, because events were probably lost */
  async waitFor(count: number): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const onTimeout = (): void => reject(new Error(`${count - this.count} events are missing.`))
    const timer = setTimeout(onTimeout, TIMEOUT_MS)
    this.#onIncrement = () => {
      if (this.count >= count) resolve()
    }
    this.#onIncrement()
    await promise.finally(() => clearTimeout(timer))
  }
}
