/**
 * The first half of a handler: what it asks its neighbours, before any transaction is open.
 *
 * Invariants:
 *   Q1. What a neighbour says about itself is not said in this service's name: its "invalid input" is
 *       our bug, its "draining" is not our draining.
 *   Q2. Once a command of a neighbour was called, no failure of the request has the effect 'none', that of
 *       the transaction after it included: what the neighbour did is not undone by our giving up.
 *   Q3. "Do not retry" travels up: who has retried next to the failure spares everybody above it.
 *   Q4. An answer that was made from a degraded answer says how, and so does the one made from that.
 */
import { assert, catalogue, type Code, HoldfastError, isHoldfastError } from '../../errors/index.ts'
import type { Handler } from '../../model/index.ts'
import type { Claim } from '../../execution/index.ts'
import { type Degradation, worse } from '../protocol/degraded.ts'
import type { Entrance, Incoming } from './types.ts'
import { askContext } from './prepare-context.ts'

/** What `ask` found out; `undefined` if the handler asks nothing. `claim`: under what the work happens once. */
export async function ask(
  { neighbours }: Entrance,
  incoming: Incoming,
  handler: Handler<never, never, unknown>,
  claim?: Claim,
): Promise<unknown> {
  if (handler.ask === undefined) return undefined
  const { input, timed } = incoming
  assert(timed !== undefined, 'a handler runs below `timeout`')
  const listener = {
    onCommand: () => {
      incoming.hasCommanded = true
    },
    onDegraded: (how: Degradation) => {
      incoming.degraded = worse(incoming.degraded, how)
    },
  }
  const call = neighbours.within(timed, listener, claim)
  try {
    // The handler was declared for this operation's input, which passed its schema.
    return await handler.ask(askContext(input, call, timed) as never)
  } catch (error) {
    throw failureOf(error)
  }
}

function failureOf(error: unknown): HoldfastError {
  const known = isHoldfastError(error) ? error : undefined
  const code = known === undefined ? 'HF_HANDLER_FAILED' : ownCode(known.code)
  return new HoldfastError(code, {
    detail: known?.message ?? 'it threw while it asked its neighbours',
    effect: known?.effect ?? 'none',
    cause: error,
    // Elsewhere than at that neighbour: all instances of this service would ask the same one.
    advice: known?.advice === 'elsewhere' ? 'later' : known?.advice,
    ...(known?.retryAfterMs === undefined ? {} : { retryAfterMs: known.retryAfterMs }),
  })
}

/** How this service says what happened to it when a neighbour answered with `code`. */
function ownCode(code: Code): Code {
  const { status } = catalogue[code]
  if (status === 500 || status === 400) return 'HF_HANDLER_FAILED'
  if (code.startsWith('HF_CALL_') || code === 'HF_DEADLINE_EXHAUSTED') return code
  return status === 409 || status === 429 || status >= 502 ? 'HF_CALL_FAILED' : 'HF_HANDLER_FAILED'
}
