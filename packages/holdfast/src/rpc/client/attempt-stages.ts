/**
 * The stages of an attempt that may end it before anything is sent: the circuit, the bulkhead, the
 * choice of an endpoint. Each gives back what it took, however the attempt ends.
 *
 * Invariants:
 *   L1. Every permit, slot and pick is given back once, also where a stage below throws.
 *   L2. What is stopped here is `local`: it is held against nobody, and nothing was sent.
 */
import { assert, isHoldfastError } from '../../errors/index.ts'
import { type Endpoint, outcomeMeanings } from '../../policy/index.ts'
import {
  type Arrow,
  classOfEnding,
  type Ending,
  failed,
  failedBy,
  type Outgoing,
  type Step,
} from './types.ts'
import type { Waiter } from './upstream.ts'

/** A success that took more than this share of the attempt's time nearly was a timeout. */
export const SLOW_SHARE = 0.9

/** Does not send while most calls fail. */
export function breaker(arrow: Arrow): Step | undefined {
  const { circuits, draw, usual } = arrow
  if (circuits === undefined) return undefined
  return {
    out: (call) => {
      const circuit = circuits.of(call.validated)
      call.permit = circuit.tryAcquire(call.attemptBeganMs, draw)
      if (call.permit !== undefined) return undefined
      return opened(arrow, call, circuit.retryAfterMs(call.attemptBeganMs))
    },
    back: ({ permit, validated, attemptBeganMs, attemptUntilMs, client }, ending, nowMs) => {
      if (permit === undefined) return undefined
      const verdict =
        ending === undefined ? 'ignored' : outcomeMeanings[classOfEnding(ending)].circuit
      const allowedMs = attemptUntilMs - attemptBeganMs
      const tookMs = nowMs - attemptBeganMs
      // What is shed is a success of the circuit, too, but says nothing about how long an answer takes.
      if (ending !== undefined && !('error' in ending)) usual.learn(tookMs, nowMs)
      // A public client could make every success slow by choosing a deadline just above the response time.
      const isSlow =
        verdict === 'success' &&
        tookMs > allowedMs * SLOW_SHARE &&
        client?.hasShortDeadline !== true
      circuits.of(validated).record(permit, isSlow ? 'slow' : verdict, nowMs, draw)
      return undefined
    },
  }
}

function opened(arrow: Arrow, call: Outgoing, retryAfterMs: number): Ending {
  const detail =
    retryAfterMs > 0
      ? `too many calls failed; it tries itself out in ${Math.ceil(retryAfterMs)} ms`
      : 'it is trying itself out, and this call is one too many'
  return failed(arrow, call, 'HF_CIRCUIT_OPEN', { detail, retryAfterMs, class: 'local' })
}

/** Holds a slot of the edge for as long as the transport works for the attempt. */
export function bulkhead(arrow: Arrow): Step {
  const { bulkhead: slots } = arrow.neighbour
  const { clock } = arrow.caller.world
  return {
    out: (call) => (slots.tryEnter() ? undefined : lineUp(arrow, call)),
    back: ({ running }, _ending, nowMs) => {
      if (running === undefined) slots.leave(nowMs)?.wake()
      else void running.then(() => slots.leave(clock.monotonicMs())?.wake())
      return undefined
    },
  }
}

async function lineUp(arrow: Arrow, call: Outgoing): Promise<Ending | undefined> {
  if (await queued(arrow, call)) return undefined
  const { inFlightMax, queueMax } = arrow.reference.policy.edge.bulkhead
  const detail = `${inFlightMax} are under way and up to ${queueMax} wait, which is the limit`
  return failed(arrow, call, 'HF_BULKHEAD_FULL', { detail, class: 'local' })
}

/** Waits for a slot. False if there was none in time, or nobody waits for this attempt any more. */
async function queued({ caller, neighbour }: Arrow, call: Outgoing): Promise<boolean> {
  const { bulkhead: slots } = neighbour
  const { timers } = caller.world
  const { promise, resolve } = Promise.withResolvers<boolean>()
  const waiter: Waiter = { wake: () => resolve(true) }
  const { nowMs } = call
  if (call.abort?.aborted === true) return false
  const waitMs = slots.tryQueue(waiter, { nowMs, remainingMs: call.attemptUntilMs - nowMs })
  if (waitMs === undefined) return false
  const giveUp = (): void => {
    slots.abandon(waiter)
    // Has no effect after `wake`: then the slot is ours, and the stage above gives it back.
    resolve(false)
  }
  const cancel = timers.after(waitMs, giveUp)
  const left = { handleEvent: giveUp }
  call.abort?.addEventListener('abort', left, { once: true })
  try {
    return await promise
  } finally {
    cancel()
    call.abort?.removeEventListener('abort', left)
  }
}

/** Chooses where the attempt goes, and remembers how it went there. */
export function endpoint(arrow: Arrow): Step {
  const { neighbour, caller, draw } = arrow
  const { target } = arrow.reference
  return {
    out: (call) => {
      let found: string | readonly string[]
      try {
        found = caller.resolve(target)
      } catch (error) {
        if (isHoldfastError(error)) return failedBy(arrow, call, error)
        throw error
      }
      if (typeof found === 'string' && !neighbour.hasChoice) {
        call.origin = found
        return undefined
      }
      neighbour.update(typeof found === 'string' ? [found] : found, draw)
      return chosen(arrow, call)
    },
    back: (call, ending, nowMs) => {
      if (call.endpoint !== undefined) judge(arrow, call, call.endpoint, ending, nowMs)
      return undefined
    },
  }
}

function chosen(arrow: Arrow, call: Outgoing): Ending | undefined {
  const { neighbour, draw, reference } = arrow
  call.tried ??= []
  const picked = neighbour.pick(call.tried, draw, call.nowMs)
  if (picked === undefined) {
    const detail = `${reference.target} has no endpoint`
    return failed(arrow, call, 'HF_CALL_NOT_SENT', { detail })
  }
  call.endpoint = picked
  call.chosenMs = call.nowMs
  call.origin = picked.id
  call.tried.push(picked.id)
  picked.begin()
  return undefined
}

function judge(
  { neighbour, caller, draw, reference }: Arrow,
  { chosenMs }: Outgoing,
  picked: Endpoint,
  ending: Ending | undefined,
  nowMs: number,
): void {
  assert(chosenMs !== undefined, 'an endpoint is chosen at some time')
  const said = ending === undefined ? 'ignored' : heldAgainst(ending)
  const isFailure = said === 'failure' || said === 'penalty'
  const verdict = said === 'success' ? said : isFailure ? 'failure' : 'interrupted'
  picked.end({ verdict, tookMs: nowMs - chosenMs, nowMs, retryAfterMs: awayMs(ending) })
  if (wasUnreachable(ending)) caller.unreachable?.(reference.target)
  if (said === 'success' || said === 'failure') neighbour.judge(picked.id, said, chosenMs, draw)
}

/** How long the endpoint wants nobody. One that sheds a few lets the others in, and tells those few to wait. */
function awayMs(ending: Ending | undefined): number {
  if (ending === undefined || !('error' in ending) || ending.error.code === 'HF_OVERLOADED')
    return 0
  return ending.error.retryAfterMs ?? 0
}

/** True if the endpoint took no connection: then perhaps it is not there any more. */
function wasUnreachable(ending: Ending | undefined): boolean {
  return ending !== undefined && 'error' in ending && ending.error.code === 'HF_CALL_NOT_SENT'
}

/** What an ending says about the endpoint. A key that another request holds says nothing. */
function heldAgainst(ending: Ending): 'success' | 'failure' | 'penalty' | 'latency' | 'ignored' {
  if ('error' in ending && ending.error.code === 'HF_KEY_BUSY') return 'ignored'
  return outcomeMeanings[classOfEnding(ending)].endpoint
}
