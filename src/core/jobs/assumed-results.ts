/**
 * Decides whether a job can complete with the result that an operator has proposed (`proposals.ts`).
 *
 * Invariants:
 *   assumed-results-are-checked: A job completes only with a result that its schema accepts.
 *   skipped-writes-are-named: A job that uses `complete` is completed without it only if the operator has named that.
 */
import { isHoldfastError } from '../base/errors/error.ts'
import {
  is,
  listGroups,
  outermostFunction,
  splitAtCommas,
  type Token,
  tokenize,
} from '../base/source/tokens.ts'
import type { Job } from '../model/jobs/job.ts'
import { STORED_BYTES_MAX } from '../model/serialization/size.ts'
import { validate } from '../model/serialization/validate.ts'
import type { Release } from '../queue/transitions.ts'
import { describeError } from '../runtime/background/stored-values.ts'
import type { Proposal } from './proposals.ts'
import { decodeValue } from './values.ts'

/** The JSON text with which the job completes, or why it cannot. */
export type Verdict = { readonly result: string | null } | { readonly problem: string }

/** The name of the risk that the writes of a job's `complete` are skipped. */
export const INCOMPLETE = 'incomplete'

/** Checks a proposal against a job's declaration. It never rejects. */
export async function judgeProposal(
  job: Job,
  { result, mayBeIncomplete }: Proposal,
): Promise<Verdict> {
  if (!mayBeIncomplete && usesComplete(job))
    return {
      problem:
        `'${job.name}' writes to the database in \`complete\`, which does not run. ` +
        `Make those writes yourself, and pass \`--allow ${INCOMPLETE}\``,
    }
  const isNull = result.trim() === 'null'
  if (job.result === undefined)
    return isNull
      ? { result: null }
      : { problem: `'${job.name}' declares no result. Pass \`--result null\`` }
  if (Buffer.byteLength(result) > STORED_BYTES_MAX)
    return { problem: 'the result has more than 1 MiB' }
  try {
    await decodeValue(job, 'result', result)
    return { result }
  } catch (error) {
    if (isNull && (await acceptsUndefined(job.result))) return { result: null }
    const detail = describeError(isHoldfastError(error) ? error.detail : error)
    return { problem: detail.replace('the stored result', 'the result') }
  }
}

/** Parks a job as it was before its proposal. */
export function parkRefused(problem: string): Release {
  const error = `HF_OUTCOME_UNKNOWN: \`--assume succeeded\` was refused, so repeat it: ${problem}`
  return { status: 'parked', code: 'HF_OUTCOME_UNKNOWN', error }
}

/** An operator has to write `null` for `undefined`. */
async function acceptsUndefined(schema: NonNullable<Job['result']>): Promise<boolean> {
  try {
    return (await validate(schema, undefined)).issues === undefined
  } catch {
    return false
  }
}

/** True if the text of a job's function takes `complete` from its context. It does not follow calls. */
function usesComplete({ run, batch }: Job): boolean {
  // In a worker, the `run` of a batch is that of `implementBatch`.
  const found = outermostFunction(tokenize(String(batch?.run ?? run)))
  const [context] = found?.parameters ?? []
  if (context?.kind !== 'word') return hasCompleteKey(context)
  return listGroups(found?.body ?? []).some((group) =>
    group.some(
      (token, at) =>
        is(token, context.text) &&
        ((is(group[at + 1], '.') && is(group[at + 2], 'complete')) ||
          (is(group[at - 1], '=') && hasCompleteKey(group[at - 2]))),
    ),
  )
}

function hasCompleteKey(pattern: Token | undefined): boolean {
  return pattern?.kind === '{' && splitAtCommas(pattern.inner).some(([key]) => is(key, 'complete'))
}
