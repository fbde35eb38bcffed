/**
 * Links each captured stack to the stack that has created the running promise.
 *
 * An SDK or an ORM often does its I/O in a later tick, from which V8 finds no way back to the caller.
 */
import { promiseHooks } from 'node:v8'
import { captureStack, setRunningCause } from '../kernel/stack.ts'

/**
 * Runs `work` while stacks have their `cause`. It captures a stack for every promise, so use it only to
 * explain a run.
 */
export async function withLongStacks<T>(work: () => Promise<T>): Promise<T> {
  const creators = new WeakMap<Promise<unknown>, Error>()
  const stop = promiseHooks.createHook({
    init: (promise) => void creators.set(promise, captureStack()),
    before: (promise) => setRunningCause(creators.get(promise)),
    after: () => setRunningCause(undefined),
  })
  try {
    return await work()
  } finally {
    stop()
    setRunningCause(undefined)
  }
}
