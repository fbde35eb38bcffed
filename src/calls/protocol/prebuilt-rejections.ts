/**
 * Rejection responses that are serialized in advance, so that shedding load is cheap.
 *
 * Under overload, most responses are the same few documents. Creating an error, a stack trace and
 * JSON for each one would cost more than all earlier stages together, and would add no information.
 *
 * Invariants:
 *   prebuilt-bytes-match-problem-document: A prebuilt rejection has the same bytes as the problem document for the same
 *     error, because one function writes both.
 *   prebuilt-body-is-request-independent: The body contains nothing that is specific to a request. Each response has
 *     its own headers for such values, and the trace ID is in `traceparent`.
 */
import type { Code } from '../../core/base/errors/code.ts'
import { HoldfastError, type HoldfastErrorOptions } from '../../core/base/errors/error.ts'
import { problemReply, type Reply } from '../../core/http/problem-details.ts'
import { header, writeRetryAfter } from '../../core/http/headers.ts'

/**
 * Returns the rejection for one request, with a `Retry-After` header if a delay in milliseconds is
 * given.
 */
export type PrebuiltRejection = (retryAfterMs?: number) => Reply

/** Serializes a rejection once, for use in many responses. */
export function prebuildRejection(code: Code, options: HoldfastErrorOptions): PrebuiltRejection {
  const { status, headers, body } = problemReply(new HoldfastError(code, options))
  return (retryAfterMs) => {
    const ownHeaders = { ...headers }
    if (retryAfterMs !== undefined) ownHeaders[header.retryAfter] = writeRetryAfter(retryAfterMs)
    return { status, headers: ownHeaders, body, code, isReplayed: false }
  }
}
