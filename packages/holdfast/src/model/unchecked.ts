/**
 * A schema that does no validation, for programs that want the policies of an edge but have no
 * schemas yet.
 */
import type { Schema } from './schema.ts'

/**
 * Returns a schema that accepts every value as a `T`. Nothing is validated, so the actual value can
 * have any type.
 *
 * @example
 * const rate = query({ input: unchecked<string>(), output: unchecked<number>() })
 */
export function unchecked<T>(): Schema<T> {
  return {
    '~standard': {
      version: 1,
      vendor: 'unchecked',
      // The caller asserts the type, which is the purpose of this schema.
      validate: (value) => ({ value: value as T }),
    },
  }
}
