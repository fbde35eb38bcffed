/**
 * What each piece of work carries by itself: its trace, how long it may take, and on whose behalf.
 *
 * Only these travel implicitly. Transactions never do: a statement that runs in the wrong one must
 * be visible in the code (ADR 0016).
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Deadline } from '../time/index.ts'
import type { Criticality } from '../model/index.ts'
import type { Trace } from './trace-context.ts'

/** The public client that some work is done for, as far as the call edge needs to know it. */
export interface PublicClient {
  /** The same for all requests from one address. */
  readonly id: string
  /** True if the work has less time than usual because the client asked for a shorter deadline. */
  readonly hasShortDeadline: boolean
}

/** The context of the present work. */
export interface WorkContext {
  readonly trace: Trace
  /** Inherited by every call that the work makes. */
  readonly deadline: Deadline | undefined
  /** How much it matters that the work is done; inherited by every call that it makes. @defaultValue 'critical' */
  readonly criticality?: Criticality
  /** Among the work of that criticality, 0 to 127; inherited likewise. @defaultValue that of its trace */
  readonly rank?: number | undefined
  /** Inherited by every call that the work makes. @defaultValue the work did not start with a public request */
  readonly client?: PublicClient | undefined
  /** `orders.place` or `inventory<orders.placed`: what runs, for logs. */
  readonly work: string
}

const storage = new AsyncLocalStorage<WorkContext>()

/** The context of the caller of this function, or `undefined` outside any work. */
export function currentContext(): WorkContext | undefined {
  return storage.getStore()
}

/** Runs `work` with `context` visible to everything that it starts. */
export function inContext<T>(context: WorkContext, work: () => T): T {
  return storage.run(context, work)
}
