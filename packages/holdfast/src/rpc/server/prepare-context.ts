/**
 * The context passed to a handler's prepare phase.
 */
import { NO_SAGAS, type ServiceContext, useOf } from '../../execution/context/index.ts'
import type { BasePrepareContext, Call } from '../../model/index.ts'
import {
  type BindToContext,
  captureContext,
  createLogger,
  currentPrincipal,
} from '../../telemetry/index.ts'
import type { Deadline } from '../../base/time/index.ts'
import type { TimedSignal } from '../../base/world/index.ts'
import { refuseInsideRead, runRead } from './prepare-read.ts'

/** The service in which a prepare phase runs, and the deadline of its `read` transactions. */
interface PrepareScope {
  readonly serviceContext: ServiceContext
  readonly deadline: Deadline
  /** Runs when the handler has learned how far a saga is. */
  readonly onSagaRead?: () => void
  /** Wraps each `read`, to record what it has seen. */
  readonly trackRead?: <T>(read: () => Promise<T>) => Promise<T>
}

/**
 * Creates the context for one request or event. The `AbortSignal` is created only if the handler
 * reads it. Its functions act for the current operation, wherever they are called.
 */
export function createPrepareContext<Subject extends object>(
  subject: Subject,
  call: Call,
  timed: TimedSignal,
  { serviceContext, deadline, onSagaRead, trackRead = (read) => read() }: PrepareScope,
): Subject & BasePrepareContext {
  const bind = captureContext()
  const sagas = serviceContext.sagas?.outsideTransaction(timed) ?? NO_SAGAS
  return {
    ...subject,
    principal: currentPrincipal(),
    call: bindCall(bind, refuseInsideRead(call)),
    sagas: {
      get: bind((saga, id) => sagas.get(saga, id).finally(onSagaRead)),
      wait: bind((saga, id, options) => sagas.wait(saga, id, options).finally(onSagaRead)),
    },
    use: useOf(serviceContext),
    log: createLogger(serviceContext),
    read: bind((work) => trackRead(() => runRead(serviceContext, deadline, work))),
    get signal() {
      return timed.signal
    },
  }
}

function bindCall(bind: BindToContext, call: Call): Call {
  const outcome: Call['outcome'] = bind((operation, input, options) =>
    call.outcome(operation, input, options),
  )
  return Object.assign(bind(call), { outcome })
}
