/**
 * A model of a key-value store of strings with get, put and append. A key that was never written
 * holds ''.
 */
import type { Model } from './model.ts'

/** An operation on the store. */
export type KvInput =
  | { readonly f: 'get'; readonly key: string }
  | { readonly f: 'put' | 'append'; readonly key: string; readonly value: string }

/** The value for `get`. It is ignored for `put` and `append`. */
export type KvOutput = string | null

/**
 * The model of a key-value store with get, put and append.
 */
export const kv: Model<string, KvInput, KvOutput> = {
  initial: '',
  step(state, { input, completion }) {
    if (input.f === 'put') return input.value
    if (input.f === 'append') return state + input.value
    return completion === undefined || completion.output === state ? state : undefined
  },
  identity: (state) => state,
  describeState: (state) => JSON.stringify(state),
  partition: (input) => input.key,
  observes: ({ input }) => input.f === 'get',
  describe({ input, completion }) {
    if (input.f !== 'get') return `${input.f} ${JSON.stringify(input.value)}`
    return `get → ${completion === undefined ? '?' : JSON.stringify(completion.output)}`
  },
}
