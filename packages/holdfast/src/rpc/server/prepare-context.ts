/**
 * The context passed to a handler's prepare phase.
 */
import type { BasePrepareContext, Call } from '../../model/index.ts'
import { currentPrincipal } from '../../telemetry/index.ts'
import type { TimedSignal } from '../../world/index.ts'

/**
 * Creates the context for one request or event. The `AbortSignal` is created only if the handler
 * reads it.
 */
export function createPrepareContext<Subject extends object>(
  subject: Subject,
  call: Call,
  timed: TimedSignal,
): Subject & BasePrepareContext {
  return {
    ...subject,
    principal: currentPrincipal(),
    call,
    get signal() {
      return timed.signal
    },
  }
}
