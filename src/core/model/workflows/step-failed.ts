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
  /** True if the step may have taken effect anyway, in an inconclusive attempt. A fallback could then pay twice. */
  readonly isOutcomeUnknown: boolean

  constructor(step: string, code: string, message: string, isOutcomeUnknown = false) {
    super(message)
    this.step = step
    this.code = code
    this.isOutcomeUnknown = isOutcomeUnknown
  }

  /** Lets a run return the results of `Promise.allSettled`. */
  toJSON(): Pick<StepFailed, 'name' | 'step' | 'code' | 'message' | 'isOutcomeUnknown'> {
    const { name, step, code, message, isOutcomeUnknown } = this
    return { name, step, code, message, isOutcomeUnknown }
  }
}
