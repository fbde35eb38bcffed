/** Checks the argument of a query builder's `defer`. */
import { HoldfastError } from '../../base/errors/index.ts'

/** @throws HF_HANDLER_FAILED (effect none) if `query` lacks the method that compiles it. */
export function assertDeferrable(query: unknown, method: string, example: string): void {
  if (typeof Reflect.get(Object(query), method) === 'function') return
  throw new HoldfastError('HF_HANDLER_FAILED', {
    detail: '`tx.defer` needs a query that has not been executed',
    fix: `Pass the builder itself, as in ${example}.`,
  })
}
