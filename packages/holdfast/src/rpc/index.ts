/**
 * Synchronous calls between services.
 *
 * Start with `client/client-pipeline.ts` and `server/server-pipeline.ts`, which list the stages of
 * a call in order. `protocol` holds the wire format that both sides use.
 */
export { classifyHttpError } from './client/classify-http-error.ts'
export {
  createServiceCallFactory,
  type CallFactory,
  type Permits,
  createClient,
} from './client/client.ts'
export { decodeExternalRequest, matchExternalRoute } from './client/external/decode-request.ts'
export { toCredentials } from './client/external/credentials.ts'
export { withInternalOptions } from './client/internal-options.ts'
export {
  type AttemptContext,
  type FunctionsOf,
  type WrapOptions,
  wrapFunctions,
  type Wrapped,
  type WrappedFunction,
} from './client/wrap.ts'
export { explain, type ExplainedNumber, type ExplainedStage, explainServer } from './explain.ts'
export {
  EVENTS_PATH,
  header,
  isJson,
  readDeadlineMs,
  readRetryAfterMs,
} from './protocol/headers.ts'
export {
  createReply,
  isOperatorOnly,
  problemReply,
  readProblem,
  REFUSED_STATUS,
  serializeRefusal,
} from './protocol/problem-details.ts'
export { publicClientId } from './protocol/public-client.ts'
export { classifyResponse } from './protocol/retry-hints.ts'
export { type ErrorClassification, type ErrorClass, classifyStatus } from './protocol/status.ts'
export { createErrorFormatter, type ErrorFormatter } from './server/http/error-format.ts'
export { withCors } from './server/http/cors.ts'
export { toWebhookKey, webhookSecretVariable } from './server/http/webhook-secrets.ts'
export { AccessControl } from './server/access-control.ts'
export { createPrepareContext } from './server/prepare-context.ts'
export { createRouter, type Router } from './server/router.ts'
export { createRpcServer, type Server } from './server/server.ts'
export { verifyKeyScopes } from './server/verify-key-scopes.ts'
export { ANONYMOUS } from './protocol/headers.ts'
export type { BreakerCounts } from './client/breaker-registry.ts'
export type { ClientOptions } from './client/client.ts'
export { HeldCalls } from './client/held-calls.ts'
export { readEventId, readKey, writeKey } from './protocol/idempotency-key.ts'
export { backgroundReceipts } from './client/positions.ts'
export type { CallableOperation } from './server/router.ts'
export { SlowHashQueue } from './server/slow-hash-queue.ts'
