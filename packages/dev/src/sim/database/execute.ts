/**
 * Executes statements on an in-memory PostgreSQL with the server's virtual clock and seeded
 * randomness.
 */
import { runSyncAs } from '../kernel/current-process.ts'
import { RandomStream } from '../kernel/prng.ts'
import type { DatabaseContext } from './server-clock.ts'
import type { Postgres, Query } from './postgres.ts'
import { classifyStatement } from './classify-statement.ts'
import {
  type QueryResult,
  runQuery,
  ABORT_QUERY,
  type StatementContext,
} from './transaction-state.ts'

/**
 * Executes a statement synchronously.
 *
 * @throws `WOULD_BLOCK` if the statement would have to wait for a lock.
 */
export interface QueryRunner {
  (query: Query, context?: StatementContext): QueryResult
}

/** The error thrown in place of a lock wait, which could never end on a single backend. */
export const WOULD_BLOCK: Error = new Error('this statement has to wait for a lock')

/** The result or error of an executed statement. */
export type ExecutionOutcome = { readonly result: QueryResult } | { readonly error: unknown }

/** Executes a statement and returns its result or error. */
export function execute(
  run: QueryRunner,
  query: Query,
  context?: StatementContext,
): ExecutionOutcome {
  try {
    return { result: run(query, context) }
  } catch (error) {
    return { error }
  }
}

/**
 * Like `execute`, but returns `'waits'` if the statement would wait for a lock. With
 * `useSavepoint`, the attempt then has no effect on the transaction.
 */
export function executeUnlessItWaits(
  run: QueryRunner,
  query: Query,
  context: StatementContext,
  useSavepoint: boolean,
): ExecutionOutcome | 'waits' {
  const script = (text: string): unknown => run({ text, params: undefined })
  if (useSavepoint) script('savepoint hf_wait')
  const outcome = execute(run, query, context)
  const waits = 'error' in outcome && outcome.error === WOULD_BLOCK
  if (useSavepoint) {
    if ('error' in outcome) script('rollback to savepoint hf_wait')
    script('release savepoint hf_wait')
    // A real error must abort the whole transaction and release its locks, not just the part after
    // the savepoint.
    if ('error' in outcome && !waits) execute(run, ABORT_QUERY)
  }
  return waits ? 'waits' : outcome
}

/** Rewrites a query so that it does not wait for transaction-level advisory locks. */
export function withoutLockWait({ text, ...query }: Query): Query {
  return { text: text.replaceAll('pg_advisory_xact_lock', 'pg_try_advisory_xact_lock'), ...query }
}

/**
 * Creates the query runner for a database. Lock waits fail immediately, because no other session
 * could release the lock.
 */
export function createQueryRunner(
  postgres: Postgres,
  actor: DatabaseContext,
  seed: number,
): QueryRunner {
  const selectRandomStream = (number: number): void => {
    const stream = new RandomStream(seed, `${actor.name} ${number}`)
    postgres.seed(() => stream.bits())
  }
  selectRandomStream(0)
  return (query, context = {}) => {
    // Only a process's first run loads a library, so that must not use the statement's time.
    if (classifyStatement(query.text).createsExtension)
      runSyncAs(actor, () => postgres.provideExtensions(query.text))
    if (context.randomStream !== undefined) selectRandomStream(context.randomStream)
    return runSyncAs(actor, () => {
      actor.begin(context.atUs)
      try {
        const text = classifyStatement(query.text).textWithoutTimeouts
        return runQuery(postgres, text === query.text ? query : { ...query, text })
      } catch (error) {
        throw actor.finishLockWait() ? WOULD_BLOCK : error
      }
    })
  }
}
