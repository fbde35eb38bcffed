/**
 * Bounds the wait for work that cannot be canceled.
 */
import type { Timers } from '../world/world.ts'

/** Settles like `work`, or rejects with the created error after `timeoutMs`. */
export function withTimeout<T>(
  timers: Timers,
  timeoutMs: number,
  work: T | Promise<T>,
  createError: () => Error = () => new Error(`timed out after ${timeoutMs} ms`),
): Promise<T> {
  return new Promise((resolve, reject) => {
    const cancel = timers.after(timeoutMs, () => reject(createError()))
    Promise.resolve(work).then(resolve, reject).finally(cancel)
  })
}
