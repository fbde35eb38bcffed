/**
 * Releases resources in the reverse order of their acquisition. It is the part of `AsyncDisposableStack` that Holdfast
 * needs, because Node.js 22 does not have that class.
 */
export class CleanupStack {
  readonly #cleanups: (() => unknown)[] = []
  #isDisposed = false

  /** True from the moment at which `dispose` is called. */
  get isDisposed(): boolean {
    return this.#isDisposed
  }

  /** Adds a function that `dispose` calls and awaits. */
  defer(cleanup: () => unknown): void {
    this.#cleanups.push(cleanup)
  }

  /** Runs every cleanup once, even if some of them fail. Then it throws the error, or an `AggregateError` of several. */
  async dispose(): Promise<void> {
    this.#isDisposed = true
    const errors: unknown[] = []
    for (const cleanup of this.#cleanups.splice(0).toReversed()) {
      try {
        await cleanup()
      } catch (error) {
        errors.push(error)
      }
    }
    if (errors.length > 1) throw new AggregateError(errors, 'Several resources failed to close.')
    if (errors.length === 1) throw errors[0]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.dispose()
  }
}
