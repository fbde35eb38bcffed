/**
 * Runs statements on a PostgreSQL in memory as its server does: at its own time, and with its own chance.
 */
import { doAs } from '../current-process.ts'
import { Stream } from '../prng.ts'
import type { DatabaseActor } from './server-clock.ts'
import type { Postgres } from './postgres.ts'
import { traitsOf } from './classify-statement.ts'
import { type Answer, answerOf, FAILING, type Moment, type Work } from './transaction-state.ts'

/** Executes a statement at once. @throws WAITS if it would have to wait for a lock */
export interface Run {
  (work: Work, moment?: Moment): Answer
}

/** Thrown in place of a wait for a lock that nobody could end meanwhile. */
export const WAITS: Error = new Error('this statement has to wait for a lock')

/** What came of a statement that was executed. */
export type Executed = { readonly answer: Answer } | { readonly error: unknown }

/** Executes a statement, which may fail. */
export function execute(run: Run, work: Work, moment?: Moment): Executed {
  try {
    return { answer: run(work, moment) }
  } catch (error) {
    return { error }
  }
}

/** The same, unless it would have to wait for a lock: then it is as if it had not been sent, where that can be. */
export function executeUnlessItWaits(
  run: Run,
  work: Work,
  moment: Moment,
  canGoBack: boolean,
): Executed | 'waits' {
  const script = (text: string): unknown => run({ text, params: undefined })
  if (canGoBack) script('savepoint hf_wait')
  const outcome = execute(run, work, moment)
  const waits = 'error' in outcome && outcome.error === WAITS
  if (canGoBack) {
    if ('error' in outcome) script('rollback to savepoint hf_wait')
    script('release savepoint hf_wait')
    // What fails is the whole transaction, which gives its locks back, and not the part behind the savepoint.
    if ('error' in outcome && !waits) execute(run, FAILING)
  }
  return waits ? 'waits' : outcome
}

/** The same, but whoever has its advisory locks is not waited for. */
export function withoutWait({ text, ...work }: Work): Work {
  return { text: text.replaceAll('pg_advisory_xact_lock', 'pg_try_advisory_xact_lock'), ...work }
}

/** What runs statements there. A wait for a lock ends at once, for nobody else could give it back. */
export function runOn(postgres: Postgres, actor: DatabaseActor, seed: number): Run {
  const draw = (number: number): void => {
    const stream = new Stream(seed, `${actor.name} ${number}`)
    postgres.seed(() => stream.bits())
  }
  draw(0)
  return (work, moment = {}) => {
    if (moment.draw !== undefined) draw(moment.draw)
    return doAs(actor, () => {
      actor.begin(moment.atUs)
      try {
        const isScript = work.params === undefined
        return answerOf(
          postgres,
          isScript ? { ...work, text: traitsOf(work.text).unhurried } : work,
        )
      } catch (error) {
        throw actor.wake() ? WAITS : error
      }
    })
  }
}
