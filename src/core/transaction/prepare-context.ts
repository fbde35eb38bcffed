/**
 * The context passed to a handler's prepare phase.
 */
import { lazyFunction, lazyObject } from '../runtime/lazy.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { useOf } from '../runtime/use.ts'
import type { BasePrepareContext } from '../model/handler.ts'
import { type BindToContext, captureContext, currentPrincipal } from '../telemetry/context.ts'
import { createLogger } from '../telemetry/logger.ts'
import type { Deadline } from '../base/time/deadline.ts'
import type { TimedSignal } from '../base/world/wait.ts'
import { refuseInsideRead, runRead } from './prepare-read.ts'
import type { UntypedCall } from '../runtime/calls.ts'

/** The service in which a prepare phase runs, and the deadline of its `read` transactions. */
interface PrepareScope {
  readonly runtime: Runtime
  readonly deadline: Pick<Deadline, 'remainingMs'>
  /** Runs when the handler has learned of work that may have written to any service. */
  readonly onIndirectRead?: () => void
  /** Wraps each `read`, to record what it has seen. */
  readonly trackRead?: <T>(read: () => Promise<T>) => Promise<T>
}

/**
 * Turns `subject` into the context for one request or event. The `AbortSignal` is created only if the
 * handler reads it. Its functions act for the current operation, wherever they are called.
 */
export function createPrepareContext<Subject extends object>(
  subject: Subject,
  call: UntypedCall,
  timed: TimedSignal,
  { runtime, deadline, onIndirectRead, trackRead = (read) => read() }: PrepareScope,
): Subject & BasePrepareContext {
  const bind = captureContext()
  const members: Pick<BasePrepareContext, 'use' | 'log' | 'read'> & { readonly call: UntypedCall } =
    {
      call: lazyFunction(() => bindCall(bind, refuseInsideRead(call))),
      use: useOf(runtime),
      log: lazyObject(() => bind(createLogger)(runtime)),
      read: bind((work) => trackRead(() => runRead(runtime, deadline, work))),
    }
  const context: Subject = Object.assign(subject, { principal: currentPrincipal() }, members)
  Object.defineProperty(context, TIMED, { value: timed })
  Object.defineProperty(context, 'signal', SIGNAL)
  const scope = { abort: timed, bind, onIndirectRead }
  for (const hooks of runtime.hooks ?? [])
    Object.assign(context, hooks.openPrepareScope?.(runtime, scope))
  // The features have added the remaining members.
  return context as Subject & BasePrepareContext
}

const TIMED = Symbol('timed')

/** All contexts share this getter. With one for each, V8 would keep every attempt until a full garbage collection. */
const SIGNAL: PropertyDescriptor = {
  get(this: { readonly [TIMED]: TimedSignal }) {
    return this[TIMED].signal
  },
  enumerable: true,
  configurable: true,
}

function bindCall(bind: BindToContext, call: UntypedCall): UntypedCall {
  const outcome: UntypedCall['outcome'] = bind((operation, input, options) =>
    call.outcome(operation, input, options),
  )
  return Object.assign(bind(call), { outcome })
}
