/**
 * Chooses the faults that can affect a statement and weights them by what it does. Commits have the
 * highest weight.
 */
import { currentContext } from 'holdfast/internal'
import { randomFor } from '../kernel/prng.ts'
import type { Faults } from '../kernel/faults/fault.ts'
import { maybePauseLeader } from '../kernel/faults/pause-leader.ts'
import type { Incarnation } from '../kernel/process.ts'
import { SERIALIZATION_FAILURE, buildRaiseSql } from './sql-error.ts'
import { classifyStatement, hasTag } from './classify-statement.ts'
import type { Statement } from './statement.ts'
import type { Query } from './postgres.ts'

/** How many times more likely a commit is to lose its connection than another statement. */
const COMMIT_WEIGHT = 4

/**
 * The weight of a process pause while sending a statement. It is low because statements are
 * frequent.
 */
const PAUSE_WEIGHT = { write: 0.7, other: 0.05 }

/** Returns the weight of a connection loss at this statement, relative to other statements. */
export function connectionLossWeight({ text }: Pick<Query, 'text'>): number {
  return classifyStatement(text).commits ? COMMIT_WEIGHT : 1
}

/**
 * Returns the weight of a process pause while sending this statement, relative to other messages.
 */
export function pauseWeight({ text }: Pick<Query, 'text'>): number {
  const { writes, commits } = classifyStatement(text)
  return PAUSE_WEIGHT[writes || commits ? 'write' : 'other']
}

/** A failed COMMIT ends its transaction, so this rolls back before it raises the error. */
const FAILED_COMMIT: Query = {
  text: `rollback; ${buildRaiseSql(SERIALIZATION_FAILURE)}`,
  params: undefined,
}

/**
 * Returns the query to run in place of a statement if an `sql-error` fault fires for it. A
 * SERIALIZABLE transaction can also fail at COMMIT, where PostgreSQL often detects serialization
 * failures.
 */
export function chooseErrorQuery(
  { text }: Pick<Query, 'text'>,
  context: {
    readonly isSerializable: boolean
    readonly faults: Faults
    readonly seed: number
    readonly server: string
    readonly ordinal: number
  },
): Query | undefined {
  const { faults, seed, server, ordinal, isSerializable } = context
  const { injectableErrors, commits } = classifyStatement(text)
  if (commits && isSerializable) {
    return faults.maybeInject('sql-error', server, ordinal) ? FAILED_COMMIT : undefined
  }
  if (injectableErrors.length === 0 || !faults.maybeInject('sql-error', server, ordinal))
    return undefined
  const random = randomFor(seed, `sql-error how ${server}`, ordinal)
  const error = injectableErrors[Math.floor(random * injectableErrors.length)]
  return error && { text: buildRaiseSql(error), params: undefined }
}

/** May pause a leader that is sending a fence or a COMMIT. Returns the delay in microseconds. */
export function maybePauseLeaderStatement(
  sender: Incarnation,
  faults: Faults,
  { statement, ordinal }: { readonly statement: Statement; readonly ordinal: number },
): number {
  if (currentContext()?.lease === undefined) return 0
  for (let next: Statement | undefined = statement; next !== undefined; next = next.next) {
    if (hasTag(next.text, 'fence')) return maybePauseLeader(sender, faults, 'transaction', ordinal)
    if (classifyStatement(next.text).commits)
      return maybePauseLeader(sender, faults, 'commit', ordinal)
  }
  return 0
}
