/**
 * Executes a compensation: decides from the original call's inbox row which phases of the handler
 * run. The row and its invariants are in `services/server/compensation.ts`.
 *
 * Invariants:
 *   only-successful-calls-are-undone: The transaction phase runs only if the original call succeeded with the same
 *     input, and it commits at most once.
 *   cancellation-precedes-compensation-prepare: The prepare phase runs only after the key's cancellation has committed.
 *     It runs even if the original never committed, because the original's prepare phase may have had effects.
 *   compensation-finishes-after-prepare: The compensation is recorded as finished only after its prepare phase has
 *     succeeded.
 *   different-input-blocks-compensation: Neither phase runs while a call with a different input holds the key. The
 *     prepare phases of both calls may share downstream keys, so it could undo the effects of that call.
 *   repeated-compensation-is-marked-replayed: The response is marked as replayed unless this request finished the
 *     compensation.
 *   response-says-whether-undone: The response says whether a successful call with this input was undone, also on a
 *     replay.
 *   chosen-key-identifies-one-call: A key that the caller chose identifies one call, so a different input is an error.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { describeIssues } from '../../core/model/schema.ts'
import type { Handler } from '../../core/model/handler.ts'
import {
  beginCompensationStatement,
  type CompensatedCall,
  finishCompensationStatement,
  lockCompensated,
} from './compensation.ts'
import type { Claim } from '../../core/transaction/inbox.ts'
import {
  executeCommand,
  executeTransaction,
  type HandlerResult,
} from '../../core/transaction/idempotent-transaction.ts'
import type { CommandResponse } from '../../core/transaction/stored-response.ts'
import { copyForAttempt } from '../../core/transaction/copy-for-attempt.ts'
import { type KeyWait, whenKeyIsFree } from '../../core/transaction/key-wait.ts'
import type { Transaction } from '../../core/db/database.ts'
import { whenVisible } from '../../core/db/distribution.ts'
import type { ServiceContext } from '../context/service-context.ts'
import { validate } from '../../core/model/serialization/validate.ts'
import { currentContext } from '../../core/telemetry/context.ts'
import { REFUSED_STATUS } from '../../core/http/problem-details.ts'
import { bodyFor } from './serialize-response.ts'

type AnyHandler = Handler<never, never, unknown>

/** One request for a compensation, with the steps that it shares with other commands. */
export interface CompensationRequest {
  /** The name of the original command. */
  readonly compensates: string
  /** The compensation's name for telemetry, such as `inventory.release`. */
  readonly operation: string
  /** The claim of the original call. */
  readonly claim: Claim
  readonly isKeyFromCaller: boolean
  readonly handler: AnyHandler
  readonly remainingMs: () => number
  readonly prepare: (handler: AnyHandler) => Promise<unknown>
  /** Starts the wait for the connection of the handler's transaction. */
  readonly awaitConnection: () => KeyWait & { readonly onBegin: () => void }
  readonly run: (handler: AnyHandler, tx: Transaction, prepared: unknown) => Promise<HandlerResult>
}

const NOTHING_TO_UNDO: HandlerResult = { status: 200, body: 'null', events: [], isRefused: false }

/** Undoes the original call if it succeeded, and cancels its key. */
export async function compensate(
  serviceContext: ServiceContext,
  request: CompensationRequest,
): Promise<CommandResponse & { readonly isUndone: boolean }> {
  const { claim, handler } = request
  let prepared: unknown
  if (handler.prepare !== undefined) {
    const original = await cancelOriginal(serviceContext, request)
    if (original.kind === 'other') reportUnmatched(serviceContext, request, original.kind)
    rejectOtherInput(request, original)
    if (original.kind === 'other' || (original.kind === 'compensated' && original.isSameInput))
      return { status: 200, body: 'null', isReplayed: true, isUndone: endsUndone(original) }
    const output = hasSucceeded(original)
      ? await parseOutput(serviceContext, request, original.body)
      : undefined
    prepared = await request.prepare(withOutput(handler, output))
  }
  const pending = request.awaitConnection()
  let isUndone = false
  let isReplayed = false
  let found: CompensatedCall['kind'] | undefined
  const undo = async (tx: Transaction): Promise<HandlerResult> => {
    const original = await lockOriginal(serviceContext, tx, claim)
    pending.onBegin()
    found = original.kind
    isReplayed = original.kind === 'other' || original.kind === 'compensated'
    rejectOtherInput(request, original)
    isUndone = endsUndone(original)
    if (!isReplayed) tx.beforeCommit(finishCompensationStatement(claim, isUndone))
    if (!hasSucceeded(original)) return NOTHING_TO_UNDO
    const output = await parseOutput(serviceContext, request, original.body)
    return request.run(withOutput(handler, output), tx, prepared)
  }
  const response = await whenKeyIsFree(serviceContext, claim, pending, (timeoutMs) =>
    executeCommand(serviceContext, { claim: undefined, timeoutMs }, undo),
  )
  reportUnmatched(serviceContext, request, found)
  return { ...response, isReplayed, isUndone }
}

/** The caller sees a success, so only telemetry can show that nothing was undone. */
function reportUnmatched(
  { service, onTelemetry }: ServiceContext,
  { operation }: CompensationRequest,
  found: CompensatedCall['kind'] | undefined,
): void {
  if (found !== 'absent' && found !== 'other') return
  onTelemetry({
    type: 'compensation.unmatched',
    service: service.name,
    operation,
    reason: found === 'absent' ? 'no-call' : 'other-input',
    traceId: currentContext()?.trace.traceId,
  })
}

/**
 * Commits the cancellation of the key, so that the original can no longer commit
 * (cancellation-precedes-compensation-prepare).
 */
async function cancelOriginal(
  serviceContext: ServiceContext,
  { claim, remainingMs }: CompensationRequest,
): Promise<CompensatedCall> {
  const cancel = async (tx: Transaction): Promise<CompensatedCall> => {
    const original = await lockOriginal(serviceContext, tx, claim)
    if (original.kind === 'committed' || original.kind === 'absent')
      tx.beforeCommit(beginCompensationStatement(claim))
    return original
  }
  return whenKeyIsFree(serviceContext, claim, { timeoutMs: remainingMs() }, (timeoutMs) =>
    executeTransaction(serviceContext, timeoutMs, cancel),
  )
}

function lockOriginal(
  { database }: ServiceContext,
  tx: Transaction,
  claim: Claim,
): Promise<CompensatedCall> {
  return whenVisible(database, lockCompensated(tx, claim), ({ kind }) => kind !== 'absent')
}

function hasSucceeded(call: CompensatedCall): call is CompensatedCall & { kind: 'committed' } {
  return call.kind === 'committed' && call.status !== REFUSED_STATUS
}

/** True if this compensation, or an earlier attempt of it, undoes a successful call (response-says-whether-undone). */
function endsUndone(call: CompensatedCall): boolean {
  return call.kind === 'compensated' ? call.isSameInput && call.wasUndone : hasSucceeded(call)
}

/** @throws HF_IDEMPOTENCY_KEY_MISMATCH (chosen-key-identifies-one-call) */
function rejectOtherInput(request: CompensationRequest, call: CompensatedCall): void {
  if (call.kind !== 'other' || !request.isKeyFromCaller) return
  throw new HoldfastError('HF_IDEMPOTENCY_KEY_MISMATCH', {
    detail: `the call to '${request.compensates}' with this key had a different input, and was not undone`,
    fix: 'Send exactly the input of the original call.',
  })
}

/** Parses the stored response as a caller of the original command would. */
async function parseOutput(
  { service }: ServiceContext,
  { compensates }: CompensationRequest,
  body: string,
): Promise<unknown> {
  const original = service.contract['~contract'].operations[compensates]
  assert(
    original?.kind === 'command',
    'compensation-names-a-keyed-command: a compensation names a command',
  )
  const result = await validate(original.output, JSON.parse(bodyFor(body, false)))
  if (result.issues === undefined) return result.value
  throw new HoldfastError('HF_HANDLER_FAILED', {
    detail: `the stored output of ${service.name}.${compensates} no longer matches its schema: ${describeIssues(result.issues)}`,
    fix: 'Deploy an output schema that accepts the outputs of earlier releases, and call the compensation again.',
    cause: result.cause,
  })
}

/** Adds `output` to the context of both phases. Spreading would evaluate the lazy `signal`. */
function withOutput({ prepare, run }: AnyHandler, output: unknown): AnyHandler {
  // The handler was declared for this compensation, whose contexts include `output`.
  const extend = (context: object): never =>
    Object.assign(context, { output: copyForAttempt(output) }) as never
  return {
    prepare: prepare === undefined ? undefined : (context) => prepare(extend(context)),
    run: (context) => run(extend(context)),
  }
}
