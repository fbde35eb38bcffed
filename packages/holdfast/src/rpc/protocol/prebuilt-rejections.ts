/**
 * Refusals that are written before they are needed: what refuses a flood must cost less than the flood.
 *
 * Intuition: under overload most answers are the same few documents. An error, its stack and its JSON for
 * each of them cost more than all hops above, and say nothing that the first one did not say.
 *
 * Invariants:
 *   F1. A refusal is the bytes of the problem document that the same failure would have: one writer.
 *   F2. Nothing of one request stands in it: what differs is in the headers, which each answer has of its
 *       own. The trace is in `traceparent`.
 */
import { type Code, type Facts, HoldfastError } from '../../errors/index.ts'
import { problemReply, type Reply } from './problem-details.ts'
import { header, writeRetryAfter } from './headers.ts'

/** Gives the refusal to one caller, who may come back after so many ms if anybody knows. */
export type Refusal = (retryAfterMs?: number) => Reply

/** Writes a refusal once. */
export function refusalOf(code: Code, facts: Facts): Refusal {
  const { status, headers, body } = problemReply(new HoldfastError(code, facts))
  return (retryAfterMs) => {
    const own = { ...headers }
    if (retryAfterMs !== undefined) own[header.retryAfter] = writeRetryAfter(retryAfterMs)
    return { status, headers: own, body, code, isReplayed: false }
  }
}
