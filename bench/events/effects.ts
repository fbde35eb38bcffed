/**
 * The effects of a pipe, counted: a window ends when the last one is there.
 */

/** A pipe that lost an event must not be waited for. */
const WAIT_MS_MAX = 60_000

/** A count for which one at a time can wait. */
export class Effects {
  count = 0
  #onEffect = (): void => {}

  /** One more was committed. */
  add(): void {
    this.count += 1
    this.#onEffect()
  }

  /** Resolves when there are so many in all. @throws after a minute, and says how many are missing */
  async until(count: number): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const late = (): void => reject(new Error(`${count - this.count} events are missing`))
    const timer = setTimeout(late, WAIT_MS_MAX)
    this.#onEffect = () => {
      if (this.count >= count) resolve()
    }
    this.#onEffect()
    await promise.finally(() => clearTimeout(timer))
  }
}
