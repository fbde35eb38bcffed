/**
 * A schema that does no validation, for values that have only a type.
 */
import type { Schema } from './schema.ts'

/** The result of `unchecked`. */
export interface Unchecked<T> extends Schema<T> {
  readonly '~standard': Schema<T>['~standard'] & { readonly vendor: 'unchecked' }
}

/**
 * Returns a schema that accepts every value as a `T`. Nothing is validated, so the actual value can
 * have any type. In a job or a workflow, the value arrives as `Stored<T>`.
 *
 * @example
 * const invite = job({ name: 'invite', input: unchecked<{ at: Date }>(), run: ({ input }) => console.log(input.at) })
 * const rate = query({ input: unchecked<string>(), output: unchecked<number>() })
 */
export function unchecked<T>(): Unchecked<T> {
  return {
    '~standard': {
      version: 1,
      vendor: 'unchecked',
      // The caller asserts the type, which is the purpose of this schema.
      validate: (value) => ({ value: value as T }),
    },
  }
}
