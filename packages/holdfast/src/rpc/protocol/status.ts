/**
 * What the status of an answer proves about the callee.
 *
 * Invariant: a status alone proves that nothing happened only for 429 and 503, which say "not now", and for
 * the 4xx that say "not like this"; 408 and 409 may follow an attempt that still runs.
 */
import type { Code, RetryAdvice } from '../../errors/index.ts'
import type { OutcomeClass } from '../../policy/index.ts'

/** A failure as the scheduler, the circuit and the caller understand it. */
export interface Meaning {
  readonly code: Code
  /** @defaultValue what the code says */
  readonly class?: OutcomeClass
}

/**
 * What an error means that your own function threw. `unsent`, `busy` and `throttled`: nothing happened,
 * and it may be tried again. `denied`: nothing happened, and asking again would not help. `unknown`: it
 * may have happened. `conflict`: the same, said by a callee that works.
 */
export type ThrownWord = 'unsent' | 'busy' | 'throttled' | 'denied' | 'conflict' | 'unknown'

/** What an error says about the attempt that threw it. */
export interface Thrown {
  readonly means: ThrownWord
  /** No attempt begins before this time has passed, in ms. */
  readonly retryAfterMs?: number | undefined
  /** Whether and where another attempt is of use. @defaultValue nobody said */
  readonly advice?: RetryAdvice | undefined
}

/** What each word means to the call edge. */
export const meanings: Readonly<Record<ThrownWord, Meaning>> = {
  unsent: { code: 'HF_CALL_NOT_SENT' },
  busy: { code: 'HF_CALL_REJECTED' },
  throttled: { code: 'HF_CALL_REJECTED', class: 'throttled' },
  denied: { code: 'HF_CALL_DENIED' },
  conflict: { code: 'HF_CALL_FAILED', class: 'conflict' },
  unknown: { code: 'HF_CALL_FAILED' },
}

/** The word for a status; `undefined` for one that is no failure. */
export function wordOfStatus(status: number): ThrownWord | undefined {
  if (status === 429) return 'throttled'
  if (status === 503) return 'busy'
  if (status === 409) return 'conflict'
  if (status === 408) return 'unknown'
  if (status >= 400 && status <= 499) return 'denied'
  return status >= 500 ? 'unknown' : undefined
}
