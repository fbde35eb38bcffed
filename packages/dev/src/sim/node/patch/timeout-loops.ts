/**
 * Recognizes a loop of timeouts, each of which is set when the previous one has fired.
 *
 * Connection pools, session stores and pollers run such loops forever. Idle time is never skipped past a timeout, so a
 * wait of days would have to simulate every round. A loop that has run for long enough counts as an interval instead.
 */
import { currentContext } from 'holdfast/internal'
import type { ExecutionContext } from '../../kernel/current-process.ts'
import { Incarnation } from '../../kernel/process.ts'
import { findCallingFile } from '../loader/compile.ts'

/**
 * What the timeouts of one loop have in common: their delay, or that they are long, and either a program has
 * set them or they do not keep the process alive. The delay of the latter is often random.
 */
export type LoopKey = number | 'housekeeping'

/** A loop with a fixed delay may be a retry, which ends. */
const ROUNDS_MIN = { fixedDelay: 60, housekeeping: 2 }

/** The time that a program may spend between two timeouts, for example on a query. */
const GAP_MS_MAX = 1_000

/** A cron library waits for each full minute, with delays that differ by a few milliseconds. */
const LONG_DELAY_MS = 30_000

const JOB_QUEUE = /\/node_modules\/(?:pg-boss|graphile-worker)[^/]*\//

/** A shorter timeout is no poll, and does not prevent a skip for long. */
const POLL_MS_MIN = 100

/** Returns the key of a loop with this delay. */
export function toLoopKey(actor: ExecutionContext, delayMs: number): LoopKey {
  return isProgram(actor) && delayMs >= LONG_DELAY_MS ? 'housekeeping' : delayMs
}

/**
 * True if pg-boss or Graphile Worker is setting a timer. They poll up to twice a second for each worker, which would be
 * nearly all the cost of a wait.
 */
export function isJobQueueTimer(actor: ExecutionContext, delayMs: number): boolean {
  return isProgram(actor) && delayMs >= POLL_MS_MIN && JOB_QUEUE.test(findCallingFile() ?? '')
}

function isProgram(actor: ExecutionContext): boolean {
  return actor instanceof Incarnation && actor.process.isProgram
}

interface Round {
  readonly number: number
  readonly firedAtMs: number
  isInCallback: boolean
}

const lastRounds = new WeakMap<ExecutionContext, Map<LoopKey, Round>>()

/** Returns the number of rounds that precede a timeout which is being set now. */
export function countEarlierRounds(actor: ExecutionContext, key: LoopKey): number {
  const last = lastRounds.get(actor)?.get(key)
  if (last === undefined) return 0
  // A job or a step that sleeps in a loop is work that the run has to wait for.
  const continues =
    last.isInCallback ||
    (currentContext() === undefined &&
      actor.world.clock.monotonicMs() - last.firedAtMs <= GAP_MS_MAX)
  return continues ? last.number + 1 : 0
}

/** True if a loop counts as an interval after this many rounds. */
export function isEndless(key: LoopKey, rounds: number): boolean {
  return rounds >= ROUNDS_MIN[key === 'housekeeping' ? key : 'fixedDelay']
}

/** Runs the callback of a timeout. Only in a program can the loop continue after that callback has returned. */
export function runRound(
  actor: ExecutionContext,
  key: LoopKey,
  number: number,
  callback: () => void,
): void {
  const rounds = lastRounds.get(actor) ?? new Map<LoopKey, Round>()
  const round = { number, firedAtMs: actor.world.clock.monotonicMs(), isInCallback: true }
  lastRounds.set(actor, rounds.set(key, round))
  try {
    callback()
  } finally {
    round.isInCallback = false
    if (!isProgram(actor)) rounds.delete(key)
  }
}
