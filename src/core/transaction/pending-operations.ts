/**
 * Tracks the asynchronous operations of a handler, so that a missing `await` cannot lose one or
 * hide its failure.
 */

/** A promise that records whether anything has awaited it. */
class ObservedPromise<T> extends Promise<T> {
  isObserved = false

  // oxlint-disable-next-line unicorn/no-thenable -- `await` calls `then` on a subclass of Promise.
  override then<A = T, B = never>(
    onFulfilled?: ((value: T) => A | PromiseLike<A>) | null,
    onRejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isObserved = true
    return super.then(onFulfilled, onRejected)
  }
}

/** The operations that one handler invocation has started. */
export class PendingOperations {
  readonly #operations: {
    readonly work: Promise<unknown>
    readonly given: { isObserved: boolean }
  }[] = []

  get isEmpty(): boolean {
    return this.#operations.length === 0
  }

  /** Returns the promise to give to the handler. */
  track<T>(work: Promise<T>): Promise<T> {
    const given = new ObservedPromise<T>((resolve, reject) => void work.then(resolve, reject))
    given.catch(() => undefined)
    given.isObserved = false
    this.#operations.push({ work, given })
    return given
  }

  /** Waits for all operations. Throws the first error that the handler did not await. */
  async settle(): Promise<void> {
    for (const { work, given } of this.#operations) {
      await (given.isObserved ? work.catch(() => undefined) : work)
    }
  }
}
