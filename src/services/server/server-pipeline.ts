/**
 * The server pipeline: the ordered list of stages that a request passes through, with the reason
 * for each position.
 *
 * Every request gets one response, at the latest by its deadline, and a request that a stage
 * rejects is not executed.
 *
 * The cheapest checks come first: the path, the headers, the body size and the schema, and only
 * then the database.
 *
 * Invariants:
 *   admission-precedes-the-body: The body is not read until the request has been admitted and can meet its deadline.
 *   one-problem-document-per-failure: A failure produces one problem document, which contains only information that is
 *     intended for the caller.
 *   effects-follow-every-stage: A request can have an effect only after it has passed every stage before `execution`.
 */
import {
  DEADLINE_MS_DEFAULT,
  DEADLINE_MS_MAX,
  REQUESTS_IN_FLIGHT_MAX,
} from '../../core/model/limits.ts'
import { ADMISSION_CONSTANTS } from '../../calls/policy/admission.ts'
import { TOKEN_ENTRIES_MAX } from '../../calls/positions/token.ts'
import { authenticate, authorize, credentials } from './auth-stages.ts'
import { FAILURE_BUDGET } from './authentication.ts'
import { BODY_BYTES_MAX } from './body.ts'
import { execution, scheduling } from './execute.ts'
import type { ServerContext, Stage, ServerPipeline } from './types.ts'
import { admission, limit, inFlightSlot, UPLOADS_MAX } from './load-shedding.ts'
import { positionReport, positionToken } from './positions.ts'
import { awaitEvents } from './receipts/await-events.ts'
import { composePipeline } from './run-pipeline.ts'
import { deferredQuota, quota, SHARED_QUOTA_WAIT_MS_MAX, sharedQuota } from './rate-limit.ts'
import {
  access,
  body,
  deadline,
  drain,
  events,
  telemetry,
  identity,
  input,
  key,
  errorMapping,
  route,
  sockets,
  timeout,
} from './stages.ts'
import { retryAfterJitter, JITTER_RATIO, responseHeaders } from './response-headers.ts'
import { SLICE_MS } from './handler-scheduler.ts'
import { overrides, webhookOverrides } from './override-stages.ts'

/** The server stages, outermost first. */
export const serverStages: readonly Stage[] = [
  {
    name: 'sockets',
    why: 'applies before a request exists, so a slow, oversized or malformed sender holds a connection for a bounded time and causes no work',
    create: sockets,
  },
  {
    name: 'identity',
    why: 'runs before anything is counted, because every response and every quota charge is attributed to a caller',
    create: identity,
  },
  {
    name: 'telemetry',
    why: 'runs before every stage that can reject, so rejections and failures are counted too',
    create: telemetry,
  },
  {
    name: 'response headers',
    why: 'runs before every stage that responds, so rejected callers, which need these headers most, also get them',
    create: responseHeaders,
  },
  {
    name: 'retry-after jitter',
    why: 'runs before every stage that rejects, because callers that are rejected together would otherwise retry together',
    fixed: { jitterRatio: JITTER_RATIO },
    create: retryAfterJitter,
  },
  {
    name: 'position report',
    why: 'runs before errors become responses, because the response to a lost position carries the token that replaces it',
    create: positionReport,
  },
  {
    name: 'error mapping',
    why: 'runs before every stage that can throw, so no response can contain a stack trace',
    create: errorMapping,
  },
  {
    name: 'access',
    why: 'is the first check, so a caller without an edge cannot learn which routes exist, use a quota or read a stored response',
    create: access,
  },
  {
    name: 'route',
    why: 'runs before the other checks, because it is cheap and rejects most unwanted traffic',
    create: route,
  },
  {
    name: 'drain',
    why: 'runs before the body is read, which would be wasted during shutdown, and counts each request until its work has ended',
    create: drain,
  },
  {
    name: 'events',
    why: 'hands event deliveries to the consumer, after the drain stage so that they drain together with calls',
    create: events,
  },
  {
    name: 'deadline',
    why: 'rejects requests that cannot finish in time before they use up a quota or count as load',
    fixed: { deadlineMsDefault: DEADLINE_MS_DEFAULT, deadlineMsMax: DEADLINE_MS_MAX },
    create: deadline,
  },
  {
    name: 'position token',
    why: 'needs only a header, so a malformed token is rejected before it uses up a quota or counts as load',
    fixed: { entriesMax: TOKEN_ENTRIES_MAX },
    create: positionToken,
  },
  {
    name: 'credentials',
    why: 'runs before the quota, which counts by principal, and before admission, so requests without a credential add no load',
    fixed: { failuresPerSecond: FAILURE_BUDGET.perSecond, failuresBurst: FAILURE_BUDGET.burst },
    create: credentials,
  },
  {
    name: 'quota',
    why: 'runs before admission, so a caller that exceeds its quota cannot take capacity from other callers',
    create: quota,
  },
  {
    name: 'admission',
    why: 'runs after the other checks, so only servable requests count as load, and before the body is read, so rejection is cheap',
    fixed: ADMISSION_CONSTANTS,
    create: admission,
  },
  {
    name: 'limit',
    why: 'backs up admission, which should act much earlier, so admitted requests cannot fill the memory with bodies',
    fixed: { inFlightMax: REQUESTS_IN_FLIGHT_MAX },
    create: limit,
  },
  {
    name: 'timeout',
    why: 'runs after load shedding, which needs no timer, and before the body is read, so a slow upload counts against the deadline',
    create: timeout,
  },
  {
    name: 'in-flight slot',
    why: 'runs inside the timeout, so work that has timed out keeps its slot until it ends',
    create: inFlightSlot,
  },
  {
    name: 'authenticate',
    why: 'runs inside the timeout and a slot, because it may query the database, and before the body of an unknown user is read',
    create: authenticate,
  },
  {
    name: 'overrides',
    why: 'runs as soon as the tenant is known, and before the body is read, so a throttled caller costs little',
    create: overrides,
  },
  {
    name: 'deferred quota',
    why: 'runs as soon as the principal of a new credential is known, which the quota stage could not count',
    create: deferredQuota,
  },
  {
    name: 'shared quota',
    why: 'runs inside the timeout and a slot, because it queries the database, and before the body of a rate-limited request is read',
    fixed: { waitMsMax: SHARED_QUOTA_WAIT_MS_MAX },
    create: sharedQuota,
  },
  {
    name: 'body',
    why: 'is the first stage that uses significant memory, so all cheaper checks run before it',
    fixed: { bytesMax: BODY_BYTES_MAX, uploadsMax: UPLOADS_MAX },
    create: body,
  },
  {
    name: 'input',
    why: 'runs before the key stage, because the idempotency key is derived from the validated input',
    create: input,
  },
  {
    name: 'await events',
    why: 'runs after authentication, because waiters are limited by account, and before the rule, which may read what the events write',
    create: awaitEvents,
  },
  {
    name: 'authorize',
    why: 'runs after the input stage, because rules read the input, and before the key is used, so a denied request gets no stored response',
    create: authorize,
  },
  {
    name: 'webhook overrides',
    why: "runs after the authorize stage, which derives a webhook's tenant from its input",
    create: webhookOverrides,
  },
  {
    name: 'key',
    why: 'is the last check that needs no database. Any later, an invalid key would cost a transaction',
    create: key,
  },
  {
    name: 'scheduling',
    why: 'runs just before the handler, so CPU-heavy handlers cannot block new requests, and after the body, so no upload holds a slot',
    fixed: { sliceMs: SLICE_MS },
    create: scheduling,
  },
  {
    name: 'execution',
    why: 'is innermost, because the claim, the effect and the response commit together, and only sending the response may follow',
    create: execution,
  },
]

/** Composes the stages of one service. This happens once, not for each request. */
export function createServerPipeline(server: ServerContext): ServerPipeline {
  return composePipeline(serverStages, server)
}
