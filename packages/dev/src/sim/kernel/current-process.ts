/**
 * Tracks the execution context of the running code: an incarnation of a simulated process, or a
 * simulated database server.
 *
 * All processes share one JavaScript heap, so a patched global such as `Date.now()` has to know
 * which process is calling it. `AsyncLocalStorage` is the only mechanism that carries this across
 * every `await`.
 *
 * Invariants:
 *   simulated-code-has-a-context: Simulated code runs inside `runAs`, from its first line to its last continuation.
 *   globals-are-real-outside-simulation: Outside `runAs` there is no execution context, and the patched globals behave
 *     like the real ones.
 */
import { join } from 'node:path'
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { addFrameworkFolder, type Timers, type World } from 'holdfast/internal'

// Every part of the simulator imports this module, and none of them is the user's code in a stack trace.
addFrameworkFolder(join(import.meta.dirname, '../..'))

/** A process incarnation or database server on whose behalf code runs. */
export interface ExecutionContext {
  /** The process name and incarnation number, such as `orders#2`. */
  readonly name: string
  /** True after a crash. From then on, none of its timers or I/O operations complete. */
  readonly isDead: boolean
  /** Its events are deferred until this time, as in a long garbage collection pause. */
  readonly pausedUntilUs: number
  /** Its CPU is busy until this time, and its events are queued. */
  readonly busyUntilUs: number
  readonly world: World
  /**
   * The timers behind the patched globals. They separate the program's timers from the framework's.
   */
  readonly programTimers: Timers
  /** The timers behind `setInterval`, if they differ from `programTimers`. */
  readonly intervalTimers?: Timers
  /**
   * The timers with which a job queue polls, or a pool closes idle connections. They may run late when idle
   * time is skipped.
   */
  readonly packageTimers?: Timers
  /** Counts its events, if it keeps a count. */
  eventCount?: number
  /**
   * Reports an uncaught error. `event` is the one that Node.js would emit on `process`. The errors of
   * the simulator's own checks have none, so that a program's listener cannot hide them.
   */
  onUncaughtError(error: unknown, event?: string): void
  /**
   * Captures console output. Returns false if it should be printed instead, as the workload's
   * output is.
   */
  captureOutput(text: string): boolean
  /** Reports unsimulated I/O, such as `opened a real socket`, with the stack that caused it. */
  onUnsimulatedIo(what: string, stack: string | undefined): void
}

const storage = new AsyncLocalStorage<ExecutionContext>()

/** The context of the `runSyncAs` call in progress, if any. */
let syncContext: ExecutionContext | undefined

/** Returns the context of the running code, or `undefined` outside the simulation. */
export function currentExecutionContext(): ExecutionContext | undefined {
  return syncContext ?? storage.getStore()
}

/**
 * Runs synchronous `work`, such as a SQL statement, in `context`. Continuations do not inherit the
 * context. This avoids creating an async context, which costs more than some statements do.
 */
export function runSyncAs<T>(context: ExecutionContext, work: () => T): T {
  const previous = syncContext
  syncContext = context
  try {
    return work()
  } finally {
    syncContext = previous
  }
}

/**
 * The root async scope of each context. It is cached because creating one costs more than most
 * events do.
 */
const rootScopes = new WeakMap<ExecutionContext, AsyncResource>()

/**
 * Runs `work` and everything that it starts in `context`, without inheriting any other async
 * context.
 */
export function runAs<T>(context: ExecutionContext, work: () => T): T {
  const cached = rootScopes.get(context)
  if (cached !== undefined) return cached.runInAsyncScope(work)
  const scope = storage.run(context, () => new AsyncResource('simulated context'))
  rootScopes.set(context, scope)
  return scope.runInAsyncScope(work)
}

/** Wraps timers so that callbacks run in the async context that set them, as Node.js timers do. */
export function bindTimers(timers: Timers): Timers {
  return { after: (delayMs, run) => timers.after(delayMs, AsyncResource.bind(run)) }
}

/** Runs `work` and everything that it starts outside the simulation. */
export function runOutsideSimulation<T>(work: () => T): T {
  return storage.exit(work)
}

/**
 * Returns a promise that never settles. Each call creates a new one so that it can be garbage
 * collected.
 */
export function never<T>(): Promise<T> {
  return new Promise(() => {})
}
