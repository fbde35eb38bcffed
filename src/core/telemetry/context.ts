/**
 * The async-local context of the current request or event: its trace, deadline, priority, client
 * and principal.
 *
 * Only these values propagate implicitly. Transactions are always passed explicitly, so that a
 * statement that runs in the wrong transaction is visible in the code (ADR 0016).
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { assert } from '../base/errors/assert.ts'
import type { Deadline } from '../base/time/deadline.ts'
import type { Criticality } from '../model/criticality.ts'
import type { LeaderLease } from '../model/leader-lease.ts'
import type { Principal } from '../model/principal.ts'
import type { WorkflowAttempt } from '../base/world/network.ts'
import type { Trace } from './trace-context.ts'

/** Describes the public client or event subscription that started the current operation. */
export interface PublicClient {
  /**
   * An ID that is the same for all requests from one address, or for all events of one
   * subscription.
   */
  readonly id: string
  /**
   * True if the client requested a shorter deadline than the default. It becomes true if the client
   * uses over half of its deadline to send its body.
   */
  hasShortDeadline: boolean
}

/** The kinds of work that a service does without a request. */
export type BackgroundKind = 'events' | 'workflows' | 'jobs' | 'projections' | 'leaders'

/** Collects what the code of a workflow has done, even if it catches the resulting error. */
export interface WorkflowScope {
  /** The step that is running, or `undefined` for the function itself. */
  readonly step: string | undefined
  /** The step that the function has asked for last. */
  lastStep?: string
  /** The step whose outcome the function has received last. */
  lastOutcome?: string
  /** Receives a rejection that the function has not handled, and returns true if it is a new mistake. */
  readonly onUnhandled?: (error: unknown) => boolean
  mistake?: string
  abortCode?: string
  isAbortFinal?: boolean
}

/** The row of a claimed job or run. */
interface WorkRow extends Readonly<Record<'name' | 'tenant' | 'id', string>> {
  readonly context: { readonly origins?: string }
  /** True if the row is only the first of a batch. */
  readonly isShared?: boolean
}

/** Holds the context of the current operation. */
export interface OperationContext {
  readonly trace: Trace
  /** The deadline, which outgoing calls inherit. */
  readonly deadline: Deadline | undefined
  /**
   * The criticality used for load shedding, which outgoing calls inherit.
   *
   * @defaultValue 'critical'
   */
  readonly criticality?: Criticality
  /**
   * The priority within the criticality, from 0 to 127. Outgoing calls inherit it.
   *
   * @defaultValue derived from the trace ID
   */
  readonly userPriority?: number | undefined
  /**
   * The client, which outgoing calls inherit. It is unset unless the operation started with a
   * public request or an event.
   */
  readonly client?: PublicClient | undefined
  /** The lease under which the operation runs, if it is a round of a leader. */
  readonly lease?: LeaderLease
  /** The end user, as plain JSON. Outgoing calls and emitted events inherit it. */
  readonly principal?: Principal | undefined
  /** True for a request that may reach only its own user's jobs and runs (`core/operate/search/own-work.ts`). */
  readonly isConfinedToUser?: boolean
  /** The tenant of a job or a run that has no principal. The work that it starts inherits it. */
  readonly tenant?: string | undefined
  /** The row of the job or the run that the operation is an attempt of. */
  readonly workRow?: WorkRow | undefined
  /** The origins of the event that the operation handles (`core/runtime/origins.ts`). */
  readonly origins?: string | undefined
  /** The operation's name for logs, such as `orders.place` or `inventory<orders.placed`. */
  readonly operation: string
  /** The calling or emitting service, or `public`. @defaultValue the service itself */
  readonly caller?: string | undefined
  /**
   * Set unless the operation is a request. It limits the connections that the operation can use
   * (`core/db/connection-share.ts`). `account` defaults to that of the principal.
   */
  readonly background?: {
    readonly kind: BackgroundKind
    readonly account?: string | undefined
    readonly concurrency?: number | undefined
  }
  /** Set while an upload or a download runs. Together, they can use only a part of the connections. */
  readonly isTransfer?: boolean
  /** Set while a workflow performs a step. Outgoing requests carry it. */
  readonly workflowAttempt?: WorkflowAttempt
  /** Set while a workflow's function or one of its steps runs. */
  readonly workflowScope?: WorkflowScope
  /** Marks the response as degraded, because it may lack changes that are up to `ageMs` old. */
  readonly onStaleRead?: (ageMs: number) => void
  /** Gives the caller the receipts of a job or a run that the operation has read. */
  readonly onReceipts?: (receipts: readonly string[]) => void
}

const storage = new AsyncLocalStorage<OperationContext>()

/** The async context in which Holdfast was loaded. Unlike that of `startWorker`, it precedes the first request. */
export const ROOT_CONTEXT: AsyncResource = new AsyncResource('holdfast.root')

/** Returns the current context, or `undefined` outside of any operation. */
export function currentContext(): OperationContext | undefined {
  return storage.getStore()
}

/** Runs `work` with `context` as the current context, including in any task that it starts. */
export function runInContext<T>(context: OperationContext, work: () => T): T {
  if (context.trace.activate === undefined) return storage.run(context, work)
  return context.trace.activate(() => storage.run(context, work))
}

/** Returns a function that runs `work` in a context that was captured earlier. */
export type BindToContext = <Args extends readonly unknown[], Result>(
  work: (...args: Args) => Result,
) => (...args: Args) => Result

/**
 * Captures the current context for the functions that a handler receives.
 *
 * A shared queue, batch loader or event emitter runs a callback in the context of whichever
 * operation triggered it, so a function that looked up its principal could act for another user.
 * There, all async-local state is restored, including the marker of an open transaction. Within
 * the same operation that marker is kept, so that a call inside `read` is still detected.
 */
export function captureContext(): BindToContext {
  const context = storage.getStore()
  const resource = new AsyncResource('holdfast.operation')
  return (work) =>
    (...args) => {
      const current = storage.getStore()
      if (current === context) return work(...args)
      if (context !== undefined && current?.trace === context.trace)
        return storage.run(context, () => work(...args))
      return resource.runInAsyncScope(() => work(...args))
    }
}

/** Returns the name under which a user's work is isolated from that of others: the tenant, or the ID. */
export function accountNameOf(principal: Partial<Principal> | undefined): string | undefined {
  return principal?.tenant ?? principal?.id
}

/** Returns the principal of the current operation. It is plain JSON and holds no credential. */
export function currentPrincipal(): Principal | undefined {
  return storage.getStore()?.principal
}

/** For whom work is started: a principal, or only a tenant. */
export type Actor = Partial<Principal>

/** Returns for whom the current operation acts. */
export function currentActor(): Actor | undefined {
  const { principal, tenant } = storage.getStore() ?? {}
  return principal ?? (tenant === undefined ? undefined : { tenant })
}

/**
 * Runs `work` in the current context, but on behalf of `principal`, or of no user if it is
 * `undefined`. Call it inside `runInContext`.
 */
export function runWithPrincipal<T>(principal: Principal | undefined, work: () => T): T {
  const context = storage.getStore()
  if (context?.principal === principal) return work()
  assert(context !== undefined, 'a principal can be restored only inside an operation context')
  return storage.run({ ...context, principal, tenant: undefined }, work)
}
