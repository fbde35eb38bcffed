/**
 * The context passed to a handler's `ask` phase.
 */
import type { AskContext, Call } from '../../model/index.ts'
import type { TimedSignal } from '../../world/index.ts'

/** Creates the context for one request or event. The `AbortSignal` is created only if the handler reads it. */
export function askContext<Input>(input: Input, call: Call, timed: TimedSignal): AskContext<Input> {
  return {
    input,
    call,
    get signal() {
      return timed.signal
    },
  }
}
