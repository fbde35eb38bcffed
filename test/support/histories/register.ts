/**
 * A model of registers with read, write and compare-and-set, one per key.
 *
 * A register holds `null` before the first write. A compare-and-set that returns `false` also
 * counts as an observation, because it shows that the register did not hold the expected value.
 */
import type { Model } from './model.ts'

/** A value that a register can hold. */
export type Scalar = string | number | boolean | null

/** An operation on a register. Omit `key` if there is only one register. */
export type RegisterInput =
  | { readonly f: 'read'; readonly key?: string }
  | { readonly f: 'write'; readonly key?: string; readonly value: Scalar }
  | { readonly f: 'cas'; readonly key?: string; readonly expected: Scalar; readonly value: Scalar }

/** The value for `read`, or whether the value was set for `cas`. It is ignored for `write`. */
export type RegisterOutput = Scalar

/**
 * The model of registers with read, write and compare-and-set.
 */
export const register: Model<Scalar, RegisterInput, RegisterOutput> = {
  initial: null,
  step(state, { input, completion }) {
    if (input.f === 'write') return input.value
    if (input.f === 'read')
      return completion === undefined || completion.output === state ? state : undefined
    const isMatch = state === input.expected
    if (completion !== undefined && completion.output !== isMatch) return undefined
    return isMatch ? input.value : state
  },
  // JSON would serialize Infinity as null.
  identity: (state) => (typeof state === 'number' ? String(state) : JSON.stringify(state)),
  partition: (input) => input.key ?? '',
  observes: ({ input, completion }) =>
    input.f === 'read' || (input.f === 'cas' && completion?.output === false),
  describe({ input, completion }) {
    const result = completion === undefined ? '?' : JSON.stringify(completion.output)
    if (input.f === 'read') return `read → ${result}`
    if (input.f === 'write') return `write ${JSON.stringify(input.value)}`
    return `cas ${JSON.stringify(input.expected)} to ${JSON.stringify(input.value)} → ${result}`
  },
}
