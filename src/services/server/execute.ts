/**
 * Executes an admitted request: runs the prepare phase, then the handler in one transaction, and
 * builds the response.
 *
 * Invariants:
 *   prepare-holds-no-transaction: The prepare phase holds no transaction, and is skipped if the idempotency key already
 *     has a stored response.
 *   response-is-serialized-once: The response is serialized once, inside the transaction, so the same bytes are sent,
 *     stored and replayed.
 *   contract-violations-roll-back: An output or business error that violates the contract rolls the transaction back.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { catalog } from '../../core/base/errors/catalog.ts'
import { HoldfastError, InvalidTokenError, isHoldfastError } from '../../core/base/errors/error.ts'
import { OtherUserError } from '../../core/jobs/actor.ts'
import type { Handler } from '../../core/model/handler.ts'
import type { Streaming } from '../../calls/model/streamed-output.ts'
import { holdsSecret } from '../../core/model/serialization/secrets.ts'
import type { Claim } from '../../core/transaction/inbox.ts'
import {
  executeCommand,
  findStoredResponse,
  type HandlerResult,
  isKeyUsed,
} from '../../core/transaction/idempotent-transaction.ts'
import type { CommandResponse } from '../../core/transaction/stored-response.ts'
import { copyForAttempt } from '../../core/transaction/copy-for-attempt.ts'
import { fingerprint, slowFingerprint } from '../../core/transaction/fingerprint.ts'
import { inboxId } from '../../core/transaction/inbox-id.ts'
import { issuePlaceholders } from '../context/receipts.ts'
import type { KeyWait } from '../../core/transaction/key-wait.ts'
import { openExecutor } from '../../core/transaction/application-executor.ts'
import { openHandlerScope } from '../../core/transaction/handler-scope.ts'
import { currentShareClaim } from '../../core/db/connection-share.ts'
import { findDatabaseError } from '../../core/db/sqlstate.ts'
import type { Transaction } from '../../core/db/database.ts'
import { UnstorableEventError } from '../../core/events/outbox/emit-buffer.ts'
import type { ServiceContext } from '../context/service-context.ts'
import { useOf } from '../../core/runtime/use.ts'
import {
  type EncodedResult,
  bodyFor,
  headOf,
  ResultEncoder,
  storeReceipts,
} from './serialize-response.ts'
import { captureContext, runWithPrincipal } from '../../core/telemetry/context.ts'
import { createLogger } from '../../core/telemetry/logger.ts'
import { handleRawRoute, isOnRawRoute } from './http/raw-route.ts'
import { keepRemovals, restrictCaching } from './http/response-head.ts'
import { findFirstKey } from './http/webhook-key.ts'
import { inboxScopeOf, keyOriginOf } from './idempotency-scope.ts'
import { compensate } from './compensate.ts'
import { routeQuery, trackIndirectRead, trackWrite } from './positions.ts'
import { bindKey, needsBinding } from './key-binding.ts'
import { routeRequest, scatterRows } from './shard-routing.ts'
import { compactReceipts } from '../../calls/positions/receipts.ts'
import { runRead } from '../../core/transaction/prepare-read.ts'
import { runPreparePhase } from './prepare-phase.ts'
import { sendDownload } from './streaming/download.ts'
import { sendCommandEvents, sendEventStream, storeEventStream } from './streaming/event-stream.ts'
import type { Upload } from './streaming/upload.ts'
import { runUploadPhase } from './streaming/upload-phase.ts'
import {
  runForRequest,
  operationNameOf,
  operationOf,
  type ServerContext,
  type RequestContext,
  type Interceptor,
} from './types.ts'
import type { LoadMonitor } from './load-monitor.ts'
import { type Reply, createReply } from '../../core/http/problem-details.ts'
import { header } from '../../core/http/headers.ts'

const DEADLINE_FIX =
  'Increase the deadline of the outermost call, or speed up the steps that run before this one. ' +
  'HOLDFAST_PUBLIC_TIMEOUT_MS sets the deadline of a public request.'

/** The last stage, which executes the request and always produces a response. */
export function execution(shared: ServerContext): Interceptor {
  const { handlers } = shared.serviceContext.service
  return {
    onRequest: (incoming) => {
      const operation = operationOf(incoming)
      const handler = handlers[operation.name]
      assert(
        handler !== undefined,
        `one-handler-per-operation: ${operation.contract}.${operation.name} has a handler`,
      )
      const compensates = operation.kind === 'command' ? operation.compensates : undefined
      const read = handler.scatter === undefined ? handleQuery : handleScatterGather
      const serviceContext = routeRequest(shared.serviceContext, incoming)
      const server =
        serviceContext === shared.serviceContext ? shared : { ...shared, serviceContext }
      if (isOnRawRoute(incoming))
        return runWithPrincipal(incoming.principal, () =>
          trackWrite(server, incoming, () => handleRawRoute(server, incoming, handler)),
        )
      const write = (): Promise<Reply> =>
        compensates === undefined
          ? handleCommand(server, incoming, handler)
          : handleCompensation(server, incoming, handler, compensates)
      return runWithPrincipal(incoming.principal, () =>
        operation.kind === 'query'
          ? withStream(server, incoming, operation.streaming, read(server, incoming, handler))
          : withStream(server, incoming, operation.streaming, trackWrite(server, incoming, write)),
      )
    },
  }
}

/** Starts the streamed body of an operation that has one, unless the request was refused. */
function withStream(
  server: ServerContext,
  incoming: RequestContext,
  streaming: Streaming | undefined,
  pending: Promise<Reply>,
): Promise<Reply> {
  if (streaming === undefined) return pending
  return pending.then((reply) => {
    if (reply.status !== 200) return reply
    if (operationOf(incoming).kind === 'command') return sendCommandEvents(server, incoming, reply)
    return streaming.kind === 'download'
      ? sendDownload(server, incoming, streaming, reply)
      : sendEventStream(server, incoming, reply)
  })
}

function isPublic({ route }: RequestContext): boolean {
  return route.kind === 'operation' && route.isPublic
}

function toReply(
  incoming: RequestContext,
  {
    status,
    body: text,
    isReplayed,
    streamed,
    cookies,
  }: CommandResponse & Pick<EncodedResult, 'streamed' | 'cookies'>,
): Reply {
  incoming.streamed = streamed
  const { degraded } = incoming
  const stored = headOf(text)
  if (stored?.receipts !== undefined) incoming.positions.receipts.add(stored.receipts)
  // A stored response can have cookies with values, which are never replayed.
  const head =
    isPublic(incoming) && stored !== undefined
      ? { ...stored, cookies: cookies ?? keepRemovals(stored.cookies) }
      : undefined
  const response = createReply(
    head?.status ?? status,
    bodyFor(text, isPublic(incoming)),
    isReplayed,
  )
  // A replayed response was produced earlier, so any degradation during this attempt does not apply
  // to it.
  if (degraded !== undefined && !isReplayed) response.headers[header.degraded] = degraded
  if (!isPublic(incoming)) return response
  const headers = {
    ...head?.headers,
    ...restrictCaching(operationOf(incoming).http, head),
    ...response.headers,
  }
  return { ...response, headers, ...(head === undefined ? {} : { cookies: head.cookies }) }
}

/** Makes a request wait for the handler scheduler, and rejects it if the wait was too long. */
export function scheduling({ serviceContext, loadMonitor }: ServerContext): Interceptor {
  const { clock } = serviceContext.world
  const waitForSlot = async (
    incoming: RequestContext,
    granted: Promise<void>,
  ): Promise<undefined> => {
    const sinceMs = clock.monotonicMs()
    const { admitted } = incoming
    if (admitted !== undefined) loadMonitor.startWait(admitted)
    await granted
    const nowMs = clock.monotonicMs()
    const waitedMs = nowMs - sinceMs
    if (admitted !== undefined) loadMonitor.endWait(admitted, 'queue', waitedMs)
    rejectIfLate(incoming, loadMonitor, { nowMs, waitedMs, resource: 'the handler scheduler' })
  }
  return {
    onRequest: (incoming) => {
      const granted = loadMonitor.scheduler.acquire(incoming.admitted ?? incoming)
      return granted === undefined ? undefined : waitForSlot(incoming, granted)
    },
  }
}

/** A handler of any operation. Its context types were checked where it was declared. */
type AnyHandler = Handler<never, never, unknown>

async function handleCommand(
  server: ServerContext,
  incoming: RequestContext,
  handler: AnyHandler,
): Promise<Reply> {
  const { serviceContext } = server
  if (incoming.webhook?.digest !== undefined)
    incoming.key = await findFirstKey(serviceContext, incoming, incoming.webhook.digest)
  const claim = await buildClaim(server, incoming)
  if (claim !== undefined && needsBinding(serviceContext, claim))
    await bindKey(serviceContext, incoming, claim)
  if (incoming.files !== undefined)
    return handleUpload(server, incoming, handler, { claim, files: incoming.files })
  if (claim !== undefined && handler.prepare !== undefined) {
    const stored = await findStoredResponse(serviceContext, claim, incoming.deadline.remainingMs())
    if (stored !== undefined) return toReply(incoming, stored)
  }
  const prepared =
    handler.prepare === undefined
      ? undefined
      : await runTimedPrepare(server, incoming, handler, claim)
  return commitCommand(server, incoming, handler, { claim, prepared })
}

/** The fingerprint covers the files, so the claim is complete only when they have been read. */
async function handleUpload(
  server: ServerContext,
  incoming: RequestContext,
  handler: AnyHandler,
  { claim: partial, files }: { readonly claim: Claim | undefined; readonly files: Upload },
): Promise<Reply> {
  const { serviceContext } = server
  const isRepeat =
    partial !== undefined &&
    (await isKeyUsed(serviceContext, partial, incoming.deadline.remainingMs()))
  const prepared = await runUploadPhase(server, incoming, files, async () =>
    isRepeat ? undefined : runPreparePhase(server, incoming, handler, partial),
  )
  const claim = await buildClaim(server, incoming)
  if (claim === undefined || !isRepeat)
    return runForRequest(incoming, () =>
      commitCommand(server, incoming, handler, { claim, prepared }),
    )
  const stored = await findStoredResponse(serviceContext, claim, incoming.deadline.remainingMs())
  if (stored !== undefined) return toReply(incoming, stored)
  const detail = 'the stored response expired while the files were arriving. Send them again'
  throw new HoldfastError('HF_IDEMPOTENCY_KEY_IN_PROGRESS', { detail })
}

async function commitCommand(
  server: ServerContext,
  incoming: RequestContext,
  handler: AnyHandler,
  { claim, prepared }: { readonly claim: Claim | undefined; readonly prepared: unknown },
): Promise<Reply> {
  const { serviceContext } = server
  const { onBegin, onKeyWait, timeoutMs } = trackConnectionWait(server, incoming)
  let cookies: EncodedResult['cookies']
  const onCookies = (latest: typeof cookies): void => {
    cookies = latest
  }
  const response = await executeCommand(serviceContext, { claim, timeoutMs, onKeyWait }, (tx) => {
    onBegin()
    return runCommandHandler(serviceContext, incoming, handler, { tx, prepared, onCookies })
  })
  const sendsCookies = cookies !== undefined && !response.isReplayed
  return toReply(incoming, sendsCookies ? { ...response, cookies } : response)
}

async function handleCompensation(
  server: ServerContext,
  incoming: RequestContext,
  handler: AnyHandler,
  compensates: string,
): Promise<Reply> {
  const { serviceContext } = server
  const operation = operationOf(incoming)
  const claim = await buildClaim(server, incoming, compensates)
  assert(
    claim !== undefined,
    'compensation-names-a-keyed-command: a compensation has an idempotency key',
  )
  if (needsBinding(serviceContext, claim)) await bindKey(serviceContext, incoming, claim)
  const response = await compensate(serviceContext, {
    compensates,
    operation: operationNameOf(incoming),
    claim,
    isKeyFromCaller: operation.kind === 'command' && operation.idempotencyKey === 'from-caller',
    handler,
    remainingMs: () => incoming.deadline.remainingMs(),
    prepare: (each) => runTimedPrepare(server, incoming, each, { ...claim, isCompensation: true }),
    awaitConnection: () => trackConnectionWait(server, incoming),
    run: (each, tx, prepared) =>
      runCommandHandler(serviceContext, incoming, each, { tx, prepared }),
  })
  // A compensation stores no response.
  if (response.isReplayed && response.isUndone)
    incoming.positions.receipts.add(issuePlaceholders(serviceContext))
  const reply = toReply(incoming, response)
  reply.headers[header.undone] = String(response.isUndone)
  return reply
}

/**
 * Runs the prepare phase and records its duration, which is subtracted from the estimate of the
 * remaining work.
 */
async function runTimedPrepare(
  server: ServerContext,
  incoming: RequestContext,
  handler: AnyHandler,
  claim?: Claim,
): Promise<unknown> {
  const { clock } = server.serviceContext.world
  const sinceMs = clock.monotonicMs()
  const prepared = await runPreparePhase(server, incoming, handler, claim)
  if (incoming.admitted !== undefined) incoming.admitted.prepareMs = clock.monotonicMs() - sinceMs
  return prepared
}

/**
 * Returns the inbox claim that deduplicates the command, or `undefined` if the command has no
 * idempotency key.
 * A compensation uses the claim of the command that it `compensates`.
 */
async function buildClaim(
  { slowHashes, serviceContext: { keyring } }: ServerContext,
  incoming: RequestContext,
  compensates?: string,
): Promise<Claim | undefined> {
  const { key, rawInput, input } = incoming
  const operation = operationOf(incoming)
  if (key === undefined || operation.kind !== 'command') return undefined
  const scope = inboxScopeOf({ ...operation, name: compensates ?? operation.name }, incoming)
  const sharedBy = operation.acceptsPrincipal === true ? operation.idempotencyScope : undefined
  const origin = keyOriginOf(operation, incoming)
  const rowId = inboxId(scope, key)
  // A sender may change the payload when it redelivers an event, so a webhook has no fingerprint.
  if (operation.http?.webhook !== undefined)
    return { scope, id: key, rowId, origin, sharedBy, keyring }
  const salt = `${scope}\0${key}\0${incoming.files?.digest ?? ''}`
  const digest = holdsSecret(operation.input, rawInput, input)
    ? await slowHashes.run(incoming.deadline, () => slowFingerprint(rawInput, input, salt))
    : fingerprint(rawInput, input, salt)
  return { scope, id: key, rowId, origin, fingerprint: digest, sharedBy, keyring }
}

function createEncoder(incoming: RequestContext): ResultEncoder {
  return new ResultEncoder(operationOf(incoming), isPublic(incoming), incoming.trace.traceId)
}

interface CommandRun {
  readonly tx: Transaction
  readonly prepared: unknown
  /** Receives the cookies to send if this run commits. */
  readonly onCookies?: (cookies: EncodedResult['cookies']) => void
}

/** Runs a command handler once, inside its transaction. */
async function runCommandHandler(
  serviceContext: ServiceContext,
  incoming: RequestContext,
  handler: AnyHandler,
  { tx, prepared, onCookies }: CommandRun,
): Promise<HandlerResult> {
  const { input, key } = incoming
  const scope = openHandlerScope(serviceContext, tx)
  const encoder = createEncoder(incoming)
  const { refuse } = encoder
  const context = Object.assign(scope.context, {
    input: copyForAttempt(input),
    refuse,
    response: encoder.response,
    idempotencyKey: key,
    prepared: copyForAttempt(prepared),
  })
  try {
    // The handler was declared for this operation, this contract and this database.
    let result = await handler.run(context as never)
    if (operationOf(incoming).streaming !== undefined && !encoder.isRefusal(result))
      result = await storeEventStream(serviceContext, incoming, tx, result)
    const emitted = await scope.collect({ isDiscarded: encoder.isRefusal(result) })
    const pending = encoder.encode(result)
    const encoded = pending instanceof Promise ? await pending : pending
    const { status, isRefused } = encoded
    onCookies?.(encoded.cookies)
    const { events = emitted, receipts = [] } =
      serviceContext.work.receipts?.issue(serviceContext.world, emitted) ?? {}
    // A replay skips the prepare phase, so the receipts of that are stored too.
    const stored = [
      ...(incoming.positions.receipts.changes()?.added ?? []),
      ...(isRefused ? [] : receipts),
    ]
    const body =
      stored.length === 0 ? encoded.body : storeReceipts(encoded, compactReceipts(stored))
    return { status, body, isRefused, events }
  } catch (cause) {
    throw toRollbackError(cause)
  }
}

async function handleQuery(
  server: ServerContext,
  incoming: RequestContext,
  handler: AnyHandler,
): Promise<Reply> {
  if (handler.isPrepareOnly === true) return handleQueryWithCalls(server, incoming, handler)
  const { serviceContext } = server
  const prepared =
    handler.prepare === undefined ? undefined : await runTimedPrepare(server, incoming, handler)
  const encoded = await routeQuery(server, incoming, {
    awaitConnection: () => trackConnectionWait(server, incoming),
    run: (tx) => runQueryHandler(serviceContext, incoming, handler, { tx, prepared }),
  })
  return toReply(incoming, { ...encoded, isReplayed: false })
}

/** Runs a `withCalls` handler: a prepare phase whose reads are routed like a query's transaction. */
async function handleQueryWithCalls(
  server: ServerContext,
  incoming: RequestContext,
  handler: AnyHandler,
): Promise<Reply> {
  const { serviceContext } = server
  const { clock } = serviceContext.world
  const { admitted, deadline } = incoming
  const sinceMs = clock.monotonicMs()
  let hasRead = false
  const awaitConnection = (): PendingTransaction => {
    // The load monitor expects one wait for a connection per request.
    if (hasRead) return { timeoutMs: deadline.remainingMs(), onBegin: () => {} }
    hasRead = true
    if (admitted !== undefined) admitted.prepareMs = clock.monotonicMs() - sinceMs
    return trackConnectionWait(server, incoming)
  }
  const read = captureContext()((work: (tx: unknown) => unknown) =>
    runRead(serviceContext, deadline, work, (run) =>
      routeQuery(server, incoming, { awaitConnection, run }),
    ),
  )
  const encoder = createEncoder(incoming)
  const members = { read, refuse: encoder.refuse, response: encoder.response }
  const result = await runPreparePhase(server, incoming, {
    ...handler,
    // The handler was declared for this operation and this database.
    prepare: async (context: object) => handler.prepare?.(Object.assign(context, members) as never),
  })
  try {
    return toReply(incoming, { ...(await encoder.encode(result)), isReplayed: false })
  } catch (cause) {
    throw toRollbackError(cause)
  }
}

async function handleScatterGather(
  { serviceContext }: ServerContext,
  incoming: RequestContext,
  { scatter, run }: AnyHandler,
): Promise<Reply> {
  assert(scatter !== undefined, 'the handler is declared with scatterGather')
  const { input, principal } = incoming
  const encoder = createEncoder(incoming)
  try {
    const prepared = await scatterRows(serviceContext, incoming, scatter)
    const { refuse, response } = encoder
    const tools = { use: useOf(serviceContext), log: createLogger(serviceContext) }
    // The handler was declared for this operation.
    const result = await run({ ...tools, input, principal, refuse, response, prepared } as never)
    return toReply(incoming, { ...(await encoder.encode(result)), isReplayed: false })
  } catch (cause) {
    throw isHoldfastError(cause, 'HF_DEADLINE_EXPIRED') ? cause : toRollbackError(cause)
  }
}

/** Runs a query handler once, inside its transaction. A synchronous result is not awaited. */
async function runQueryHandler(
  serviceContext: ServiceContext,
  incoming: RequestContext,
  handler: AnyHandler,
  { tx, prepared }: { readonly tx: Transaction; readonly prepared: unknown },
): Promise<EncodedResult> {
  const encoder = createEncoder(incoming)
  const { refuse } = encoder
  const executor = openExecutor(serviceContext, tx, incoming.principal, 'read-only')
  const context = {
    tx: serviceContext.service.db.wrapExecutor(executor),
    '~executor': executor,
    principal: incoming.principal,
    use: useOf(serviceContext),
    log: createLogger(serviceContext),
    input: copyForAttempt(incoming.input),
    refuse,
    response: encoder.response,
    prepared: copyForAttempt(prepared),
  }
  const onIndirectRead = (): void => trackIndirectRead(serviceContext, incoming)
  for (const hooks of serviceContext.hooks ?? [])
    Object.assign(context, hooks.openReadScope?.(serviceContext, tx, onIndirectRead))
  try {
    // The handler was declared for this operation and this database.
    const result = handler.run(context as never)
    const encoded = encoder.encode(isThenable(result) ? await result : result)
    return encoded instanceof Promise ? await encoded : encoded
  } catch (cause) {
    throw toRollbackError(cause)
  }
}

/**
 * Returns true for anything that `await` would wait for, including the lazy queries of some SQL
 * libraries.
 */
function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof value === 'object' && value !== null && 'then' in value
}

/** A transaction that is waiting for a database connection. */
interface PendingTransaction extends KeyWait {
  /**
   * Call this when the transaction begins.
   *
   * @throws HF_DEADLINE_EXPIRED (effect none) if too little time remains.
   */
  readonly onBegin: () => void
}

/**
 * Measures how long a transaction waits for a connection, and reports that to the admission
 * controller. A request that can no longer finish in time is then rejected, because running it
 * would also delay the next request.
 *
 * @throws HF_DEADLINE_EXPIRED (effect none) if the deadline has already passed.
 */
function trackConnectionWait(
  { serviceContext, loadMonitor }: ServerContext,
  incoming: RequestContext,
): PendingTransaction {
  const { clock } = serviceContext.world
  const { admitted } = incoming
  const sinceMs = clock.monotonicMs()
  const timeoutMs = incoming.deadline.atMs - sinceMs
  if (timeoutMs <= 0) {
    throw new HoldfastError('HF_DEADLINE_EXPIRED', {
      detail: 'the deadline passed before the transaction could begin',
      fix: DEADLINE_FIX,
    })
  }
  let hasBegun = false
  // A tenant that waits for its own part of the pool must not make the service shed other requests.
  const claim = currentShareClaim()
  const isOwnWait = claim !== undefined && serviceContext.database.share?.isFull(claim) === true
  let queued = isOwnWait ? undefined : admitted
  if (queued !== undefined) loadMonitor.startWait(queued)
  // Neither must a duplicate that waits for its original.
  const endWait = (nowMs = clock.monotonicMs()): void => {
    if (queued !== undefined) loadMonitor.endWait(queued, 'database', nowMs - sinceMs)
    queued = undefined
  }
  const onBegin = (): void => {
    const nowMs = clock.monotonicMs()
    const waitedMs = nowMs - sinceMs
    // A retried transaction begins more than once, but only the first wait is recorded.
    const isFirst = !hasBegun
    hasBegun = true
    endWait(nowMs)
    rejectIfLate(incoming, loadMonitor, { nowMs, waitedMs, resource: 'a database connection' })
    if (admitted !== undefined && isFirst) loadMonitor.startHandler(admitted, nowMs)
  }
  return { timeoutMs, onBegin, onKeyWait: endWait }
}

interface CompletedWait {
  readonly nowMs: number
  readonly waitedMs: number
  /** What the request waited for, for the error message. */
  readonly resource: string
}

/**
 * Rejects a request that was evicted, or that waited so long that its response would miss the
 * deadline.
 */
function rejectIfLate(
  incoming: RequestContext,
  loadMonitor: LoadMonitor,
  { nowMs, waitedMs, resource }: CompletedWait,
): void {
  const { admitted, deadline } = incoming
  const neededMs = admitted === undefined ? 0 : loadMonitor.remainingWorkMs(admitted, nowMs)
  const remainingMs = deadline.atMs - nowMs
  if (remainingMs > 0 && remainingMs >= neededMs && admitted?.isEvicted !== true) return
  throw new HoldfastError('HF_DEADLINE_EXPIRED', {
    detail: `after waiting ${Math.round(waitedMs)} ms for ${resource}, the request had ${Math.max(0, Math.floor(remainingMs))} ms left but needs ${Math.ceil(neededMs)} ms`,
    fix: DEADLINE_FIX,
    retryHint: 'never',
  })
}

/**
 * Returns the error with which to roll back a transaction. Database errors pass through unchanged,
 * because they determine whether a retry is possible. Any other error from a handler becomes
 * HF_HANDLER_FAILED, unless the catalog says that it passes through.
 */
function toRollbackError(cause: unknown): HoldfastError {
  if (isHoldfastError(cause, 'HF_HANDLER_FAILED') || cause instanceof UnstorableEventError)
    return cause
  if (cause instanceof InvalidTokenError || cause instanceof OtherUserError) return cause
  if (isHoldfastError(cause) && catalog[cause.code].passesThroughHandler === true) return cause
  const isBadEvent = isHoldfastError(cause, 'HF_EVENT_INVALID')
  const failure = {
    detail: isBadEvent ? `${cause.code}: ${cause.detail}` : 'the handler threw',
    cause,
  }
  return findDatabaseError(cause) ?? new HoldfastError('HF_HANDLER_FAILED', failure)
}
