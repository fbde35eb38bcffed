/**
 * Recognizes the spare replays in which the engine gives a function invented outcomes (`open-steps.ts`). What a
 * function receives in them does not belong in the ledger. A request to the bank would still be recorded.
 */
import { Replay } from '../../../../src/core/workflows/replay.ts'
import { currentContext } from '../../../../src/core/telemetry/context.ts'

const spare = new WeakSet<object>()

// oxlint-disable-next-line typescript/unbound-method -- The proxy passes `this` on.
Replay.prototype.pretend = new Proxy(Replay.prototype.pretend, {
  apply(pretend, replay: Replay, parameters) {
    spare.add(replay.scope)
    return Reflect.apply(pretend, replay, parameters)
  },
})

/** True if the running function has received an invented outcome. */
export const isInSpareReplay = (): boolean => spare.has(currentContext()?.workflowScope ?? {})
