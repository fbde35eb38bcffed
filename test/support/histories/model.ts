/**
 * The model interface: a sequential specification of the object being checked.
 *
 * Implement it to check the histories of a custom object. A model consists of a few short functions
 * over immutable states and does not deal with time or concurrency.
 */
import type { Operation } from './history.ts'

/** The sequential behavior of one object. States must not be mutated. */
export interface Model<State, Input, Output> {
  readonly initial: State
  /**
   * Returns the state after the operation, or `undefined` if the operation cannot produce its
   * recorded output in `state`. For an operation without a completion, returns the state after it
   * takes effect.
   */
  step(state: State, operation: Operation<Input, Output>): State | undefined
  /** Returns a string that is equal for two states if and only if they are indistinguishable. */
  identity(state: State): string
  /** Describes the operation briefly, including its output if it has one, such as `read → 3`. */
  describe(operation: Operation<Input, Output>): string
  /**
   * Names the independent object that the input affects. Each object is checked separately. By
   * default there is one object.
   */
  partition?(input: Input): string
  /** Describes the state briefly. Defaults to `identity`. */
  describeState?(state: State): string
  /**
   * Returns true if the operation, with its recorded output, never changes any state. Such
   * operations are linearized early and omitted from counterexamples where possible.
   */
  observes?(operation: Operation<Input, Output>): boolean
}
