/**
 * The context passed to a handler's prepare phase.
 */
import { NO_SAGAS, type ServiceContext, useOf } from '../../context/index.ts'
import type { BasePrepareContext, Call } from '../../model/index.ts'
import { currentPrincipal } from '../../telemetry/index.ts'
import type { Deadline } from '../../time/index.ts'
import type { TimedSignal } from '../../world/index.ts'
import { refuseInsideRead, runRead } from './prepare-read.ts'

/** The service in which a prepare phase runs, and the deadline of its `read` transactions. */
interface PrepareScope {
  readonly serviceContext: ServiceContext
  readonly deadline: Deadline
}

/**
 * Creates the context for one request or event. The `AbortSignal` is created only if the handler
 * reads it.
 */
export function createPrepareContext<Subject extends object>(
  subject: Subject,
  call: Call,
  timed: TimedSignal,
  { serviceContext, deadline }: PrepareScope,
): Subject & BasePrepareContext {
  return {
    ...subject,
    principal: currentPrincipal(),
    call: refuseInsideRead(call),
    sagas: serviceContext.sagas?.outsideTransaction(timed) ?? NO_SAGAS,
    use: useOf(serviceContext),
    read: (work) => runRead(serviceContext, deadline, work),
    get signal() {
      return timed.signal
    },
  }
}
