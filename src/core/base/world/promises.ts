/**
 * What running a workflow's function needs from the event loop. Only `yieldToEventLoop` lets a timer or I/O run.
 */
import { type HookCallbacks, promiseHooks } from 'node:v8'
import { isError } from '../errors/is-error.ts'
import { processState } from './process-state.ts'

type FindHandler = (error: unknown) => ((error: unknown) => boolean) | undefined

/** All copies of Holdfast share one listener. Otherwise each would leave an unrelated rejection to the others. */
const rejections = processState('rejections', () => ({
  isListening: false,
  finders: new Set<FindHandler>(),
}))

/** Resolves when no microtask is left. A tick that a microtask has queued runs only then. */
export async function drainMicrotasks(): Promise<void> {
  await Promise.resolve()
  await new Promise((resolve) => process.nextTick(resolve))
}

/** Resolves after the timers and the I/O that are due. */
export function yieldToEventLoop(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

/**
 * Returns a function that makes sure that `findHandler` is asked about unhandled rejections, in the async context of
 * the promise. If its handler returns true, the error is also printed as a warning. A rejection without a handler
 * is treated as if nothing listened.
 */
export function rejectionWatcher(findHandler: FindHandler): () => void {
  return () => {
    if (!rejections.isListening) process.on('unhandledRejection', onRejection)
    rejections.isListening = true
    rejections.finders.add(findHandler)
  }
}

function onRejection(error: unknown): void {
  const handler = [...rejections.finders].map((find) => find(error)).find(Boolean)
  if (handler?.(error) === true) process.emitWarning(isError(error) ? error : String(error))
  if (handler !== undefined || process.listenerCount('unhandledRejection') > 1) return
  process.off('unhandledRejection', onRejection)
  rejections.isListening = false
  // oxlint-disable-next-line promise/no-promise-in-callback -- Node.js now applies its default to the error.
  void Promise.reject(error)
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
