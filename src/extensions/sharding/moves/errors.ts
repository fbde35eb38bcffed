/**
 * The ways in which a move or one of its steps ends early.
 */
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import { isError } from '../../../core/base/errors/is-error.ts'

/** Ends a step that no retry can complete. The move is reverted, with the message as its `error`. */
export class MoveAborted extends Error {}

/** Ends a step because its mover was asked to stop or was replaced. The move can continue. */
export class MoverStopped extends Error {}

/** Returns the error for a move that cannot start. */
export function refusal(detail: string): HoldfastError {
  return new HoldfastError('HF_MOVE_REFUSED', { detail })
}

/** Describes an error for the operator. */
export function describeError(error: unknown): string {
  if (isHoldfastError(error, 'HF_SHARD_MISMATCH')) return `${error.detail}. ${error.fix}`
  if (!isHoldfastError(error)) return isError(error) ? error.message : String(error)
  const described = `${error.code}: ${error.detail}`
  // The detail omits a message that can quote a value, but an operator cannot see the cause.
  const message = error.code === 'HF_DB_STATEMENT_FAILED' ? driverMessageOf(error) : ''
  return described.includes(message) ? described : `${described}: ${message}`
}

/** Returns PostgreSQL's own message for a database error, without its DETAIL. */
export function driverMessageOf(error: unknown): string {
  if (!isHoldfastError(error)) return isError(error) ? error.message : String(error)
  return error.cause === undefined ? error.detail : driverMessageOf(error.cause)
}

/** Adds the name of a shard to the database errors of `work`, which do not say where they occurred. */
export async function onShard<T>(name: string, work: Promise<T>): Promise<T> {
  try {
    return await work
  } catch (error) {
    if (!isHoldfastError(error) || !error.code.startsWith('HF_DB_')) throw error
    if (error.detail.startsWith("on shard '")) throw error
    const { code, effect, data } = error
    const detail = `on shard '${name}', ${error.detail}`
    throw new HoldfastError(code, { detail, effect, data, cause: error })
  }
}
