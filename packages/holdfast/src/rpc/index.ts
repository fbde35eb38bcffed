/**
 * Synchronous calls between services.
 *
 * Start with `client/client-pipeline.ts` and `server/server-pipeline.ts`, which list the stages of a call in
 * order. `protocol` holds the wire format that both sides use.
 */
export { ofOneRequest } from './client/classify-http-error.ts'
export { calls, type Calls, type Permits, standaloneCaller } from './client/client.ts'
export {
  type AttemptContext,
  type FunctionsOf,
  type WrapOptions,
  wrapped,
  type Wrapped,
  type WrappedFunction,
} from './client/wrap.ts'
export { explain, type ExplainedNumber, type ExplainedStage, explainIncoming } from './explain.ts'
export {
  EVENTS_PATH,
  header,
  isJson,
  readDeadlineMs,
  readRetryAfterMs,
} from './protocol/headers.ts'
export { problemReply, readProblem } from './protocol/problem-details.ts'
export { readHint } from './protocol/retry-hints.ts'
export { type Thrown, type ThrownWord, wordOfStatus } from './protocol/status.ts'
export { askContext } from './server/prepare-context.ts'
export { router, type Router } from './server/router.ts'
export { createRpcServer, type Server } from './server/server.ts'
