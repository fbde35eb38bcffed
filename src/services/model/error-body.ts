/**
 * Declares the body that a system's public routes send for an error (ADR 0091).
 */
import type { Effect } from '../../core/base/errors/code.ts'
import { invalidDeclaration } from '../../core/model/options.ts'
import type { InputOf, Schema } from '../../core/model/schema.ts'

/** An error of a public route. It contains only what the client may see. */
export interface PublicError {
  /** `'refusal'` for a declared business error. */
  readonly kind: 'refusal' | 'failure'
  /** The name of the business error, or a code such as `HF_INPUT_INVALID`. */
  readonly code: string
  /** The HTTP status of the response. */
  readonly status: number
  readonly detail: string
  /** `'unknown'` if the request may have taken effect. */
  readonly effect: Effect
  /**
   * The JSON data of a business error. For HF_UNAUTHENTICATED, it is `{ credential: 'missing' }` if
   * the request was anonymous. Otherwise it is `undefined`.
   */
  readonly data: unknown
  /**
   * Up to 20 problems for HF_INPUT_INVALID, and otherwise none. A path looks like `items.0.sku`, and
   * is empty for the input as a whole.
   */
  readonly issues: readonly { readonly path: string; readonly message: string }[]
  /** Absent from rejections that many requests share, such as those of a rate limit. */
  readonly traceId: string | undefined
}

/** The error body of an API. Create it with `errorBody`. */
export interface ErrorBody {
  readonly schema: Schema
  readonly format: (error: PublicError) => unknown
}

/**
 * Declares the JSON body that replaces problem details on public routes. Pass the result as
 * `http.errorBody` of the system. Calls between services are not affected.
 *
 * `format` must depend only on its argument: it runs again for a replay, and only once for a
 * rejection that many requests share. If it throws, or `schema` rejects its result, the error is
 * logged and the client receives the problem details.
 *
 * @throws HF_DECLARATION_INVALID if the arguments are not a schema and a function.
 * @example
 * const body = errorBody(z.object({ message: z.string() }), ({ detail }) => ({ message: detail }))
 */
export function errorBody<S extends Schema>(
  schema: S,
  format: (error: PublicError) => InputOf<S>,
): ErrorBody {
  if (schema?.['~standard'] === undefined || typeof format !== 'function')
    throw invalidDeclaration('errorBody', 'pass a schema and a function that returns the body')
  return { schema, format }
}
