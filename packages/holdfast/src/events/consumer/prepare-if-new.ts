/**
 * Decides whether an event's prepare phase may run.
 *
 * An override can stop the phase after a command without an idempotency key. The event then becomes
 * a dead letter, but it can still arrive again: after a response that was lost or late, or
 * as a copy that a broker has kept. The inbox therefore records that it was stopped. A redrive gives
 * the event a new `ageFrom`, to which that record does not apply.
 */
import { HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import { type Claim, findRecords, storeResponse } from '../../execution/index.ts'
import { reportError } from '../../telemetry/index.ts'
import type { Envelope } from '../envelope/envelope.ts'

/** The record is needed even if the delivery's deadline has passed. */
const RECORD_TIMEOUT_MS = 5_000

/**
 * Returns the result of `prepare`, or `undefined` if the event has already been consumed.
 *
 * @throws HF_OVERRIDE_UNSAFE_RETRY if an override stops the phase, or has stopped it before.
 */
export async function prepareIfNew(
  serviceContext: ServiceContext,
  { edge, event, id, ageFrom = '' }: Envelope,
  timeoutMs: number,
  prepare: (claim: Claim) => Promise<unknown>,
): Promise<{ readonly prepared: unknown } | undefined> {
  const claim = { scope: `event:${edge}`, id }
  const stop = { scope: `${claim.scope}:stopped:${ageFrom}`, id }
  const [consumed, stopped] = await findRecords(serviceContext, [claim, stop], timeoutMs)
  if (consumed !== undefined) return undefined
  if (stopped?.body !== undefined)
    throw new HoldfastError('HF_OVERRIDE_UNSAFE_RETRY', {
      detail: stopped.body,
      retryHint: 'never',
    })
  try {
    return { prepared: await prepare(claim) }
  } catch (error) {
    if (!isHoldfastError(error, 'HF_OVERRIDE_UNSAFE_RETRY')) throw error
    const { database, service } = serviceContext
    const response = { status: 409, body: error.detail }
    await database
      .transaction({ timeoutMs: RECORD_TIMEOUT_MS }, (tx) => storeResponse(tx, stop, response))
      .catch((cause: unknown) => {
        const detail = `the event ${id} may run again, because its stop could not be recorded: ${error.detail}`
        const unrecorded = new HoldfastError(error.code, { detail, cause })
        reportError(serviceContext, `${service.name}<${event}`, unrecorded)
      })
    throw error
  }
}
