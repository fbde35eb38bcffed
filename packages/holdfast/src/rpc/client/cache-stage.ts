/**
 * The cache of one operation: answers that are used again, and questions that are asked once for all.
 *
 * The decisions are those of `AnswerCache`; this file waits, aborts and serves. A flight (one question
 * for all who wait for it) belongs to nobody: each waiter has its own deadline, and the question is
 * called off only when the last of them has left.
 *
 * Invariants:
 *   F1. A hit touches nothing below: no budget, circuit or slot. It counts as 0 attempts.
 *   F2. A waiter that leaves costs the others nothing; after the last, the question is aborted.
 *   F3. What is kept is frozen, because it is handed to many: nobody can change another's answer.
 *   F4. Instead of a failure an old answer is served, marked as degraded, but never instead of a
 *       refusal or of the caller's own mistake. Who can have it does not wait to his last moment.
 *   F5. Two inputs that the callee can tell apart have two keys, or none and are asked each time.
 *
 * The key is the input as it is sent, for the cache belongs to one operation as one service uses it, and
 * whatever `per` says that the answer depends on beyond it: the tenant whose credentials the call carries.
 */
import { types } from 'node:util'
import { assert, unreachable } from '../../errors/index.ts'
import { deepFreeze } from '../../model/index.ts'
import { AnswerCache, type Flight } from '../../policy/index.ts'
import { type Arrow, type Ending, failed, type Next, type Outgoing, type Step } from './types.ts'
import { isPlainObject, canonicalJson, isToldByJson } from '../../serialization/index.ts'
import { isMistake, withFullDeadline } from './call-stages.ts'
import { type Degradation, staleFor } from '../protocol/degraded.ts'

/**
 * An old answer is served when this share of the caller's time is left: at his deadline he would have no use
 * for it any more.
 */
export const STALE_LEFT_SHARE = 0.2

/** Serves what is known, and asks once for all who ask the same. */
export function cache(arrow: Arrow): Step | undefined {
  const { cache: policy } = arrow.reference.policy
  if (policy === undefined) return undefined
  const around = (next: Next): Next => {
    const answers = new Answers(next, arrow, new AnswerCache(policy))
    return async (call) => {
      const ending = await answers.ask(call)
      return ending.kind === 'done' ? { ...ending, value: withOwnDates(ending.value) } : ending
    }
  }
  return { around }
}

/** A question on its way. */
interface Flying {
  readonly ending: Promise<Ending>
  readonly abort: () => void
}

class Answers {
  readonly #next: Next
  readonly #arrow: Arrow
  readonly #cache: AnswerCache<unknown>
  readonly #flying = new WeakMap<Flight, Flying>()

  constructor(next: Next, arrow: Arrow, kept: AnswerCache<unknown>) {
    this.#next = next
    this.#arrow = arrow
    this.#cache = kept
  }

  async ask(call: Outgoing): Promise<Ending> {
    const key = this.#keyOf(call)
    if (key === undefined) return this.#next(call)
    const decided = this.#cache.ask({ key, nowMs: call.nowMs, untilMs: call.untilMs })
    switch (decided.decision) {
      case 'serve':
        return served(decided.value)
      case 'serve-and-refresh':
        // Nobody waits for it. What it throws is thrown again for the next who cannot be served without it.
        this.#takeOff(call, decided.lead).ending.catch(() => {})
        return served(decided.value)
      case 'lead':
        return this.#orStale(
          key,
          await this.#wait(call, decided.lead, this.#takeOff(call, decided.lead)),
        )
      case 'join': {
        const flying = this.#flying.get(decided.flight)
        assert(flying !== undefined, 'every flight was taken off here')
        const ending = await this.#wait(call, decided.flight, flying)
        return this.#orStale(key, { ...ending, attempts: 0 })
      }
      case 'alone':
        return this.#orStale(key, await this.#next(call))
      default:
        return unreachable(decided)
    }
  }

  /** Asked for here, in the context of the caller: a flight may belong to many. */
  #keyOf({ input, validated }: Outgoing): string | undefined {
    const { caller, reference } = this.#arrow
    // One of ours gets JSON and no more. A function, or a foreign route, may get what JSON does not tell.
    const isOurs = !caller.isForeign(reference.target)
    const told = isOurs ? [input] : [input, validated].filter(isToldByJson)
    if (told.length === 0) return undefined
    const sent = canonicalJson(told[0])
    const { per } = reference.policy.cache ?? {}
    return per === undefined ? sent : canonicalJson([per(), sent])
  }

  /** Asks for all. The question has the whole deadline of the edge: whoever joins may wait so long. */
  #takeOff(call: Outgoing, flight: Flight): Flying {
    const controller = new AbortController()
    const untilMs = call.nowMs + this.#arrow.reference.policy.deadlineMs
    const client = withFullDeadline(call.client)
    const question = call.again({ untilMs, abort: controller.signal, client })
    question.nowMs = call.nowMs
    const flying = {
      ending: this.#fly(question, flight),
      abort: () => controller.abort(new Error('nobody waits for the answer any more')),
    }
    this.#flying.set(flight, flying)
    return flying
  }

  async #fly(call: Outgoing, flight: Flight): Promise<Ending> {
    let ending: Ending | undefined
    try {
      ending = await this.#next(call)
      return ending.kind === 'done' ? { ...ending, value: deepFreeze(ending.value) } : ending
    } finally {
      if (ending?.kind === 'done' && !ending.degraded)
        this.#cache.filled(flight, ending.value, this.#nowMs(), this.#arrow.draw)
      else this.#cache.failed(flight)
    }
  }

  /** Waits as long as this caller can, or as long as he should who can be given an old answer. */
  async #wait(call: Outgoing, flight: Flight, { ending, abort }: Flying): Promise<Ending> {
    const { timers } = this.#arrow.caller.world
    const { promise: impatience, resolve: lose } = Promise.withResolvers<Ending>()
    const staleAtMs = call.untilMs - STALE_LEFT_SHARE * (call.untilMs - call.nowMs)
    const hasStale = this.#cache.staleIfError(flight.key, staleAtMs) !== undefined
    let isServedStale = false
    const late = (): void => {
      isServedStale = hasStale
      lose(this.#tooLate(call))
    }
    const left = { handleEvent: () => lose(this.#tooLate(call, 'cancelled')) }
    const cancel = timers.after((hasStale ? staleAtMs : call.untilMs) - call.nowMs, late)
    call.abort?.addEventListener('abort', left, { once: true })
    try {
      return await Promise.race([ending, impatience])
    } finally {
      cancel()
      call.abort?.removeEventListener('abort', left)
      // Whoever takes the old answer keeps his place, so that the question goes on and brings a new one.
      if (!isServedStale && this.#cache.leave(flight)) abort()
    }
  }

  #tooLate(call: Outgoing, left?: 'cancelled'): Ending {
    return failed(this.#arrow, call, 'HF_CALL_TIMEOUT', {
      detail: `the answer was not there when this caller ${left === undefined ? 'ran out of time' : 'left'}`,
      ...(left === undefined ? {} : { class: left }),
    })
  }

  #orStale(key: string, ending: Ending): Ending {
    if (!('error' in ending) || isMistake(ending)) return ending
    const stale = this.#cache.staleIfError(key, this.#nowMs())
    return stale === undefined
      ? ending
      : {
          ...served(stale.value, staleFor(stale.ageMs)),
          insteadOf: ending.error.code,
          attempts: ending.attempts,
        }
  }

  #nowMs(): number {
    return this.#arrow.caller.world.clock.monotonicMs()
  }
}

function served(value: unknown, degraded?: Degradation): Extract<Ending, { kind: 'done' }> {
  return { kind: 'done', value, degraded, attempts: 0 }
}

/** Frozen values that are known to contain no `Date`. */
const dateless = new WeakSet<object>()

/** Freezing does not protect a `Date`, so each caller gets its own copies (F3). */
function withOwnDates(value: unknown): unknown {
  if (types.isDate(value)) return structuredClone(value)
  if (!(Array.isArray(value) || isPlainObject(value)) || dateless.has(value)) return value
  // Added first, so that a cycle ends here.
  dateless.add(value)
  const entries = Object.entries(value).map(([key, inner]) => [key, withOwnDates(inner)] as const)
  if (entries.every(([key, inner]) => Object.is(inner, Reflect.get(value, key)))) return value
  dateless.delete(value)
  const copy = Array.isArray(value) ? entries.map(([, item]) => item) : Object.fromEntries(entries)
  return Object.freeze(copy)
}
