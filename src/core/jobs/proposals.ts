/**
 * Stores the result that an operator has given for a job with `--assume succeeded`. The SQL refers to a row of
 * `hf.job`.
 *
 * The operator's process may not have the job's code. So it stores a proposal in the job's context and makes the job
 * ready. A worker then completes the job if the result fits (`assumed-results.ts`), and otherwise parks it again.
 *
 * Invariants:
 *   proposals-never-call-the-function: No worker calls the function of a job with a proposal. Such a job has its
 *     `version` negated, so a worker of version 0.4 cannot read its input, and leaves it to another worker.
 */
import { INPUT_VERSION_SQL } from '../db/tables/copies.ts'
import { setStatusSql } from '../queue/transitions.ts'
import { RETRIED_CONTEXT_SQL } from './columns.ts'
import type { Keyring } from '../encryption/keyring.ts'
import type { Place } from '../encryption/values.ts'

/** What an operator has said about a job. */
export interface Proposal {
  /** JSON text. */
  readonly result: string
  /** True if the operator accepts that the writes of the job's `complete` are skipped. */
  readonly mayBeIncomplete: boolean
}

/** An operator can give one result for many jobs, so it is bound only to their name. */
export function proposalPlace(keyring: Keyring | undefined, name: string): Place {
  return { keyring, name, tenant: '', id: '' }
}

/** Returns the assignments that store a `Proposal`, whose JSON is the parameter. */
export const proposeSql = (proposal: string): string => `${setStatusSql(`'ready'`)},
  version = -${INPUT_VERSION_SQL},
  crashes = 0,
  context = ${RETRIED_CONTEXT_SQL} || jsonb_build_object('proposal', ${proposal}::text::jsonb)`

/** True for a job with a proposal that no worker has judged yet. */
export const HAS_PROPOSAL_SQL = '(version < 0)'

/** Returns the assignments that remove a proposal. `row` precedes each column. */
export const dropProposalSql = (row = ''): string =>
  `version = abs(${row}version), context = ${row}context - 'proposal'`
