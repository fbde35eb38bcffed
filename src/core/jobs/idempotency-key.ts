/**
 * The idempotency key of a job is its ID, unless a workflow or a schedule has enqueued it. After a restore,
 * those enqueue the same work again under a new ID, so they derive a key and store it in the job's context.
 */
import { hash } from 'node:crypto'

/** The SQL for the idempotency key of a row of `hf.job`. */
export const IDEMPOTENCY_KEY_SQL = `coalesce(context->>'idempotencyKey', id::text)`

/** Returns a UUID of version 8 (RFC 9562) that depends only on these JSON values. */
export function deriveKey(...identity: readonly unknown[]): string {
  const digits = hash('sha256', JSON.stringify(identity))
  return (
    `${digits.slice(0, 8)}-${digits.slice(8, 12)}-8${digits.slice(12, 15)}-` +
    `8${digits.slice(15, 18)}-${digits.slice(18, 30)}`
  )
}
