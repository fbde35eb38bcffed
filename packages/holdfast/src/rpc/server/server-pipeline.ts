/**
 * The way of a request into its service: one ordered list, and the reason for each place in it.
 *
 * Promise: each request gets one answer, by its deadline at the latest, and what is refused on the way
 * was not executed.
 *
 * Intuition: who must be refused is refused where it costs least: by the path, by the headers, by the
 * size, by the shape, and only then by the database.
 *
 * Invariants:
 *   N1. Nothing is read of the body before the request is known to be wanted and in time.
 *   N2. A failure is one problem document, with nothing in it that is not for the caller.
 *   N3. Whatever passes the last hop but one may have an effect; nothing before it has.
 */
import { DEADLINE_MS_DEFAULT, DEADLINE_MS_MAX, INSIDE_MAX } from '../../model/index.ts'
import { admissionNumbers } from '../../policy/index.ts'
import { BODY_BYTES_MAX } from './body.ts'
import { execution, turn } from './execute.ts'
import type { Entrance, Hop, Way } from './types.ts'
import { admission, limit, place, SENDING_MAX } from './load-shedding.ts'
import { passThrough } from './run-pipeline.ts'
import { quota, SHARED_MS_MAX, sharedQuota } from './rate-limit.ts'
import {
  body,
  deadline,
  drain,
  events,
  fact,
  identity,
  input,
  key,
  problem,
  route,
  sockets,
  timeout,
} from './stages.ts'
import { spread, SPREAD_SHARE, telling } from './response-headers.ts'
import { TURN_MS } from './handler-scheduler.ts'

/** Outermost first. */
export const incoming: readonly Hop[] = [
  {
    name: 'sockets',
    why: 'before there is a request: who sends slowly, too much or nonsense costs a connection for a bounded time, and no work',
    step: sockets,
  },
  {
    name: 'identity',
    why: 'above all that counts: every answer is somebody’s, refusals included, and so is what a quota takes',
    step: identity,
  },
  {
    name: 'fact',
    why: 'sees every answer, refusals and failures included; lower, what is refused would not be counted',
    step: fact,
  },
  {
    name: 'telling',
    why: 'above all that answers, so that refusals say it, too: whoever is refused wants to know it most',
    step: telling,
  },
  {
    name: 'spread',
    why: 'above all that refuses: those who are refused together would else come back together',
    fixed: { spreadShare: SPREAD_SHARE },
    step: spread,
  },
  {
    name: 'problem',
    why: 'above all that can throw, so that there is no way to answer with a stack trace',
    step: problem,
  },
  {
    name: 'route',
    why: 'first, because it costs nothing and most of what strangers send ends here',
    step: route,
  },
  {
    name: 'drain',
    why: 'above the body: a service that stops would read it for nothing; and around all work, to count it until it has ended',
    step: drain,
  },
  {
    name: 'events',
    why: 'events are not calls and have their own way from here, but they drain with the calls',
    step: events,
  },
  {
    name: 'deadline',
    why: 'refuses first what could not end in time, whoever sent it: it must not use up a quota, nor count as load',
    fixed: { deadlineMsDefault: DEADLINE_MS_DEFAULT, deadlineMsMax: DEADLINE_MS_MAX },
    step: deadline,
  },
  {
    name: 'quota',
    why: 'above the admission: who asks too often must not use up the share of those who do not',
    step: quota,
  },
  {
    name: 'admission',
    why: 'below all that refuses for a reason of its own, so that only what would be served is counted as load; above the body, so that a refusal stays cheap',
    fixed: admissionNumbers,
    step: admission,
  },
  {
    name: 'limit',
    why: 'below the admission, which should act long before; what passes it anyway must not fill the memory with bodies',
    fixed: { insideMax: INSIDE_MAX },
    step: limit,
  },
  {
    name: 'timeout',
    why: 'below all that refuses under load, which needs no timer; above the body, so that a slow sender spends his own time',
    step: timeout,
  },
  {
    name: 'place',
    why: 'below the timeout: work that nobody waits for any more keeps its place until it has ended',
    step: place,
  },
  {
    name: 'shared quota',
    why: 'below the timeout and in a place, for it asks the database; above the body, which is not read for who comes too often',
    fixed: { waitMsMax: SHARED_MS_MAX },
    step: sharedQuota,
  },
  {
    name: 'body',
    why: 'the first hop that costs memory: all cheaper refusals stand above it',
    fixed: { bytesMax: BODY_BYTES_MAX, sendingMax: SENDING_MAX },
    step: body,
  },
  {
    name: 'input',
    why: 'before the key, which is derived from what the schema made of the input',
    step: input,
  },
  {
    name: 'key',
    why: 'the last refusal that needs no database; below it, an invalid key would cost a transaction',
    step: key,
  },
  {
    name: 'turn',
    why: 'directly above the work: whoever computes long must not keep all others from arriving; and below the body, for which nobody should hold a turn',
    fixed: { turnMs: TURN_MS },
    step: turn,
  },
  {
    name: 'execution',
    why: 'innermost: claim, effect and answer commit together, and after the commit only the answer may follow',
    step: execution,
  },
]

/** The hops of one service, composed once: a request only runs them. */
export function compile(entrance: Entrance): Way {
  return passThrough(incoming, entrance)
}
