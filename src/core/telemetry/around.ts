/**
 * The types of `around`, with which the application gives each attempt a context of its own.
 */
import type { FailedWork } from './events.ts'

/** Says which attempt is about to start. `tenant` is unset for a batch of events, and `id` is that of its first one. */
export interface AttemptContext extends FailedWork {
  readonly service: string
  /** The name in logs and spans. */
  readonly operation: string
  readonly traceId: string
}

/**
 * Encloses one attempt. `run` starts it, and resolves when it has ended. It never rejects, because errors go to
 * `onError`, and a second call starts nothing. Holdfast does not wait for what the hook does afterward.
 */
export type AroundHook = (context: AttemptContext, run: () => Promise<void>) => unknown

/** Where the attempts of a worker run (`runtime/attempt-scope.ts`). */
export interface AttemptScope {
  /** The async context in which they begin. @defaultValue that of the worker, which the simulator needs */
  readonly root?: { runInAsyncScope<T>(work: () => T): T } | undefined
  /** @defaultValue none */
  readonly around?: AroundHook | undefined
}
