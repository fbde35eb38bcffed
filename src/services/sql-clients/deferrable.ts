/** Checks the argument of a query builder's `defer`. */
import { HoldfastError } from '../../core/base/errors/error.ts'

/** @throws HF_HANDLER_FAILED (effect none) if `query` lacks the method that compiles it. */
export function assertDeferrable(query: unknown, method: string, example: string): void {
  if (typeof Reflect.get(Object(query), method) === 'function') return
  // The query fails with the transaction, and nobody waits for it. That would end the process.
  if (query instanceof Promise) query.catch(() => undefined)
  throw new HoldfastError('HF_HANDLER_FAILED', {
    detail: '`tx.defer` needs a query that has not been executed or compiled',
    fix: `Pass the builder itself, as in ${example}.`,
  })
}
