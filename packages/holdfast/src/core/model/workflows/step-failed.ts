/**
 * The error with which a step of a workflow rejects once it has failed for good. It is the same in every replay, so it
 * has the code of the original error, but not its class. Its message names the step, and quotes the original one.
 *
 * @example
 * const isAccountClosed = (error: unknown) => error instanceof StepFailed && error.code === 'accountClosed'
 */
export class StepFailed extends Error {
  override readonly name: string = 'StepFailed'
  /** The name of the step. */
  readonly step: string
  /**
   * The argument of `fail`, the `code` of the last error that the step has thrown, or else `HF_HANDLER_FAILED`.
   * For a child, it is the code of the step that has ended it, the argument of its `abort`, `canceled` or `timeout`.
   */
  readonly code: string

  constructor(step: string, code: string, message: string) {
    super(message)
    this.step = step
    this.code = code
  }

  /** Lets a run return the results of `Promise.allSettled`. */
  toJSON(): Pick<StepFailed, 'name' | 'step' | 'code' | 'message'> {
    return { name: this.name, step: this.step, code: this.code, message: this.message }
  }
}
