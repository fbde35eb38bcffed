/**
 * `holdfast/calls`: deadlines, retries and circuit breakers for calls to other programs, in any application.
 */
export { classifyHttpError } from './calls/client/classify-http-error.ts'
export type { AttemptContext, Wrapped, WrappedFunction } from './calls/client/wrap.ts'
export { safeFetch, type SafeFetchOptions } from './calls/http/safe-fetch.ts'
export { type Fetch, type FetchPolicy, wrapFetch } from './calls/wrap/wrap-fetch.ts'
export { wrap } from './calls/wrap/wrap.ts'
export type { ErrorClass, ErrorClassification } from './core/http/status.ts'
