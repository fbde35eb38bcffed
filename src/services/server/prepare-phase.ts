/**
 * Runs a handler's prepare phase, in which it calls its dependencies before any transaction is
 * open.
 *
 * Invariants:
 *   dependency-errors-are-not-ours: A dependency's error is not reported as this service's own. Its "invalid input" is
 *     a bug in this service, and its "draining" does not mean that this service is draining.
 *   downstream-commands-make-effect-unknown: Once a dependency's command has been called, no failure of the request has
 *     the effect 'none', including a failure of the later transaction. A rollback here does not undo what the
 *     dependency did.
 *   no-retry-hint-propagates: The "do not retry" hint propagates to callers, so only the service closest to the failure
 *     retries.
 *   degradation-propagates: A response that is based on a degraded response is also marked as degraded, transitively.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { catalog } from '../../core/base/errors/catalog.ts'
import type { Code } from '../../core/base/errors/code.ts'
import { HoldfastError, InvalidTokenError, isHoldfastError } from '../../core/base/errors/error.ts'
import type { CallOptions } from '../../calls/model/call.ts'
import type { Handler } from '../../core/model/handler.ts'
import type { EdgeOperation } from '../../calls/model/edge.ts'
import { invalidDeclaration } from '../../core/model/options.ts'
import { isPositionError } from '../../calls/positions/token.ts'
import type { Claim } from '../../core/transaction/inbox.ts'
import { unwrapOverride } from '../../core/runtime/active-overrides.ts'
import { type Degradation, worseDegradation } from '../../calls/protocol/degraded.ts'
import { trackIndirectRead } from './positions.ts'
import { operationOf, type ServerContext, type RequestContext } from './types.ts'
import { createPrepareContext } from '../../core/transaction/prepare-context.ts'
import { isReadError } from '../../core/transaction/prepare-read.ts'

/**
 * Returns the result of the prepare phase, or `undefined` if the handler has none. `claim` is the
 * inbox claim that deduplicates the request.
 */
export async function runPreparePhase(
  { serviceContext, dependencies }: ServerContext,
  incoming: RequestContext,
  handler: Pick<Handler<never, never, unknown>, 'prepare'>,
  claim?: Claim,
): Promise<unknown> {
  if (handler.prepare === undefined) return undefined
  const { input, timed, deadline, positions } = incoming
  assert(timed !== undefined, 'a handler runs after the `timeout` stage')
  const listener = {
    positions,
    onCommand: (command: EdgeOperation, options: CallOptions) => {
      if (operationOf(incoming).kind === 'query') assertStableKey(command, options)
      incoming.hasCalledCommand = true
    },
    onDegraded: (degradation: Degradation) => {
      incoming.degraded = worseDegradation(incoming.degraded, degradation)
    },
  }
  const call = dependencies.bind(timed, listener, claim)
  const onIndirectRead = (): void => trackIndirectRead(serviceContext, incoming)
  const trackRead = <T>(read: () => Promise<T>): Promise<T> =>
    serviceContext.replicas?.track(positions, read) ?? read()
  const scope = { runtime: serviceContext, deadline, onIndirectRead, trackRead }
  try {
    // The handler was declared for this operation, and the input has passed its schema.
    return await handler.prepare(
      createPrepareContext({ input, ...incoming.files?.toContext() }, call, timed, scope) as never,
    )
  } catch (error) {
    throw toPrepareError(unwrapOverride(error))
  }
}

/** Converts an error of code that has the context of a prepare phase (dependency-errors-are-not-ours). */
export function toPrepareError(
  error: unknown,
  detail = 'the handler threw in its prepare phase',
): HoldfastError {
  if (error instanceof InvalidTokenError) return error
  const known = isHoldfastError(error) ? error : undefined
  if (known !== undefined && isReadError(known)) return known
  // The token is the caller's own, so the caller must learn what is wrong with it.
  if (known !== undefined && isPositionError(known))
    return new HoldfastError(known.code, { detail: catalog[known.code].title, retryHint: 'never' })
  const code = known === undefined ? 'HF_HANDLER_FAILED' : mapDependencyCode(known.code)
  return new HoldfastError(code, {
    detail: known?.message ?? detail,
    effect: known?.effect ?? 'none',
    cause: error,
    // "Elsewhere" refers to the dependency's instances. Another instance of this service would call
    // the same dependency.
    retryHint: known?.retryHint === 'elsewhere' ? 'later' : known?.retryHint,
    ...(known?.retryAfterMs === undefined ? {} : { retryAfterMs: known.retryAfterMs }),
  })
}

/** Maps a dependency's error code to the code that this service reports. */
function mapDependencyCode(code: Code): Code {
  // Background work anywhere above must wait for an override to end, instead of giving up.
  if (code === 'HF_OVERRIDE_ACTIVE' || code === 'HF_CALLER_THROTTLED') return 'HF_OVERRIDE_ACTIVE'
  const { status } = catalog[code]
  if (status === 500 || status === 400) return 'HF_HANDLER_FAILED'
  if (code.startsWith('HF_CALL_') || code === 'HF_DEADLINE_EXPIRED') return code
  return status === 409 || status === 429 || status >= 502 ? 'HF_CALL_FAILED' : 'HF_HANDLER_FAILED'
}

/** A query is retried freely, and has no key from which the same key could be derived on each run. */
function assertStableKey({ target, operation }: EdgeOperation, options: CallOptions): void {
  const needsKey = operation.kind === 'command' && operation.idempotencyKey === 'from-caller'
  if (!needsKey || options.idempotencyKey !== undefined) return
  throw invalidDeclaration(
    `call to ${target}.${operation.name}`,
    'each retry of this query would repeat the command with a new key. Pass an `idempotencyKey` that is the same on every run, or call it from a command',
  )
}
