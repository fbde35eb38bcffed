/**
 * The idempotency key of a job is its ID, unless a workflow or a schedule has enqueued it. After a restore,
 * those enqueue the same work again under a new ID, so they derive a key and store it in the job's context.
 *
 * Invariant:
 *   derived-keys-never-change: Every release derives the same key from the same values, because an attempt can be
 *     repeated after an upgrade.
 */
import { hash } from 'node:crypto'
import { invalidDeclaration } from '../model/options.ts'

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

/**
 * Returns an idempotency key for one of several calls, because an API accepts each key for only one request.
 *
 * The result is a UUID that depends only on the arguments. It therefore stays the same for as long as `key` does, in
 * every attempt and every release.
 *
 * @param key - The `idempotencyKey` of a job or a step, the `stepKey` of a compensation, or the `id` of an event.
 * @param names - What tells this call from the others, such as `'refund', item.id`. Do not change them while work
 *   that has used them can still be retried.
 * @throws HF_DECLARATION_INVALID (effect none) if `key` or a name is missing, or is not a string or a number.
 * @example
 * declare const refund: (itemId: string, idempotencyKey: string) => Promise<void>
 * job({
 *   name: 'refund-order',
 *   async run({ idempotencyKey }) {
 *     for (const id of ['a', 'b']) await refund(id, deriveIdempotencyKey(idempotencyKey, 'refund', id))
 *   },
 * })
 */
export function deriveIdempotencyKey(
  key: string,
  ...names: readonly [string | number | bigint, ...(string | number | bigint)[]]
): string {
  const parts = [key, ...names]
  const invalidAt = names.length === 0 ? 1 : parts.findIndex((part) => !isKeyPart(part))
  if (invalidAt !== -1)
    throw invalidDeclaration(
      'deriveIdempotencyKey',
      `argument ${invalidAt + 1} is missing or empty, or is neither a string nor a number`,
      "Pass the key and a name for the call, as in `deriveIdempotencyKey(idempotencyKey, 'refund')`.",
    )
  // As one nested list, the parts cannot equal the values from which Holdfast derives a key, such as a compensation's.
  return deriveKey(parts.map(String))
}

function isKeyPart(part: unknown): boolean {
  return typeof part === 'string' ? part !== '' : typeof part === 'bigint' || Number.isFinite(part)
}
