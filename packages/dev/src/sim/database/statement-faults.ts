/**
 * What may befall a statement, and how likely, by what it does: a commit matters most.
 */
import { chance } from '../prng.ts'
import type { Faults } from '../faults/fault.ts'
import { CONFLICT, raising } from './sql-error.ts'
import { traitsOf } from './classify-statement.ts'
import type { Work } from './transaction-state.ts'

/** A commit is this much likelier to lose its connection than another statement. */
const COMMIT_WEIGHT = 4

/** How likely a process falls asleep while it sends a statement, of which there are many. */
const PAUSE_WEIGHT = { write: 0.7, other: 0.05 }

/** Beside other statements: how likely the connection is lost. */
export function weightOfLoss({ text }: Pick<Work, 'text'>): number {
  return traitsOf(text).commits ? COMMIT_WEIGHT : 1
}

/** Beside other messages: how likely the process falls asleep while it sends this. */
export function weightOfPause({ text }: Pick<Work, 'text'>): number {
  const { writes, commits } = traitsOf(text)
  return PAUSE_WEIGHT[writes || commits ? 'write' : 'other']
}

/** A COMMIT that fails has ended its transaction. */
const REFUSED_COMMIT: Work = { text: `rollback; ${raising(CONFLICT)}`, params: undefined }

/**
 * What is executed in the place of a server's nth statement, if that is to fail. That a transaction that is
 * SERIALIZABLE must not have been is often found out at its COMMIT.
 */
export function failingInstead(
  { text }: Pick<Work, 'text'>,
  nth: {
    readonly isStrict: boolean
    readonly faults: Faults
    readonly seed: number
    readonly server: string
    readonly ordinal: number
  },
): Work | undefined {
  const { faults, seed, server, ordinal, isStrict } = nth
  const { errors, commits } = traitsOf(text)
  if (commits && isStrict) {
    return faults.fires('sql-error', server, ordinal) ? REFUSED_COMMIT : undefined
  }
  if (errors.length === 0 || !faults.fires('sql-error', server, ordinal)) return undefined
  const at = chance(seed, `sql-error how ${server}`, ordinal)
  const error = errors[Math.floor(at * errors.length)]
  return error && { text: raising(error), params: undefined }
}
