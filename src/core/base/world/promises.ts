/**
 * What running a workflow's function needs from the event loop. None of it lets a timer or I/O run.
 */
import { type HookCallbacks, promiseHooks } from 'node:v8'
import { isError } from '../errors/is-error.ts'

/** Resolves when no microtask is left. A tick that a microtask has queued runs only then. */
export async function drainMicrotasks(): Promise<void> {
  await Promise.resolve()
  await new Promise((resolve) => process.nextTick(resolve))
}

/**
 * Returns a function that makes sure that `findHandler` is asked about unhandled rejections, in the async context of
 * the promise. If its handler returns true, the error is also printed as a warning. A rejection without a handler
 * is treated as if nothing listened.
 */
export function rejectionWatcher(
  findHandler: (error: unknown) => ((error: unknown) => boolean) | undefined,
): () => void {
  let isListening = false
  const listener = (error: unknown): void => {
    const handler = findHandler(error)
    if (handler?.(error) === true) process.emitWarning(isError(error) ? error : String(error))
    if (handler !== undefined || process.listenerCount('unhandledRejection') > 1) return
    process.off('unhandledRejection', listener)
    isListening = false
    // oxlint-disable-next-line promise/no-promise-in-callback -- Node.js now applies its default to the error.
    void Promise.reject(error)
  }
  return () => {
    if (!isListening) process.on('unhandledRejection', listener)
    isListening = true
  }
}

/** Reports the promises of the process until the returned function is called. On Bun, it reports none. */
export function watchPromises(hooks: HookCallbacks): () => void {
  try {
    const stop = promiseHooks.createHook(hooks)
    return () => stop()
  } catch {
    return () => {}
  }
}
