/**
 * The context passed to a handler's prepare phase.
 */
import { NO_SAGAS, type ServiceContext } from '../../context/index.ts'
import type { BasePrepareContext, Call } from '../../model/index.ts'
import { currentPrincipal } from '../../telemetry/index.ts'
import type { TimedSignal } from '../../world/index.ts'

/**
 * Creates the context for one request or event. The `AbortSignal` is created only if the handler
 * reads it.
 */
export function createPrepareContext<Subject extends object>(
  { sagas }: Pick<ServiceContext, 'sagas'>,
  subject: Subject,
  call: Call,
  timed: TimedSignal,
): Subject & BasePrepareContext {
  return {
    ...subject,
    principal: currentPrincipal(),
    call,
    sagas: sagas?.outsideTransaction(timed) ?? NO_SAGAS,
    get signal() {
      return timed.signal
    },
  }
}
