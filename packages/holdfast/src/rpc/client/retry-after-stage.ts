/**
 * The stage that waits where the callee asked to be left alone: `Retry-After` of a 429 holds the edge.
 *
 * Invariants:
 *   W1. Only a 429 holds it: who is over a quota is over it with every call. A 503 speaks for the instance
 *       that said it, and a busy key for that key.
 *   W2. Who cannot wait has certainly not been sent, and is told when it would have been of use.
 *   W3. The time of an attempt begins when the pause is over, and ends with the call's at the latest.
 */
import { sleep } from '../../world/index.ts'
import { type Arrow, type Ending, failed, type Outgoing, type Step } from './types.ts'

/** Sends nothing while the callee wants to be left alone. */
export function pause(arrow: Arrow): Step {
  const { pause: held } = arrow.neighbour
  return {
    out: (call) => (held.leftMs(call.nowMs) === 0 ? undefined : waited(arrow, call)),
    back: (_call, ending, nowMs) => {
      const retryAfterMs = ending === undefined ? undefined : namedMs(ending)
      if (retryAfterMs !== undefined) held.hold({ retryAfterMs, nowMs })
      return undefined
    },
  }
}

/** The time that this ending names for the whole edge. */
function namedMs(ending: Ending): number | undefined {
  if (!('error' in ending) || ending.class !== 'throttled') return undefined
  const { code, advice, retryAfterMs } = ending.error
  return code === 'HF_KEY_BUSY' || advice === 'elsewhere' ? undefined : retryAfterMs
}

async function waited(arrow: Arrow, call: Outgoing): Promise<Ending | undefined> {
  const { draw, caller, neighbour } = arrow
  const { clock, timers } = caller.world
  const { pause: held } = neighbour
  const plannedMs = call.attemptUntilMs - call.attemptBeganMs
  let { nowMs } = call
  // Each round waits for a time that was named in the one before, and the deadline bounds them all.
  while (held.leftMs(nowMs) > 0) {
    const delayMs = held.tryWait({ nowMs, remainingMs: call.untilMs - nowMs }, draw)
    if (delayMs === undefined) return stopped(arrow, call, nowMs)
    try {
      // oxlint-disable-next-line no-await-in-loop -- one wait after the other.
      await sleep(timers, delayMs, call.abort)
    } catch {
      // Who left is no failure of anybody's: the attempts see it by the signal.
      return stopped(arrow, call, clock.monotonicMs())
    } finally {
      held.leave()
    }
    nowMs = clock.monotonicMs()
  }
  call.begins(call.attempt, nowMs, Math.min(plannedMs, call.untilMs - nowMs))
  return undefined
}

function stopped(arrow: Arrow, call: Outgoing, nowMs: number): Ending {
  const retryAfterMs = arrow.neighbour.pause.leftMs(nowMs)
  const leftMs = Math.max(0, call.untilMs - nowMs)
  return failed(arrow, call, 'HF_EDGE_PAUSED', {
    detail: `it wants no requests for ${Math.ceil(retryAfterMs)} ms more; this call has ${Math.floor(leftMs)} ms, and ${arrow.neighbour.pause.waiting()} wait`,
    retryAfterMs,
    class: 'local',
  })
}
