/**
 * The author of an operator action.
 */

/** Who makes a change, and why. */
export interface Operator {
  readonly actor: string
  readonly reason?: string | undefined
}
