/**
 * Calls the function of a batch, and reads what it returns. A job that runs alone is an ordinary `Attempt`, which calls
 * the same function through `implementBatch`.
 */
import { isError } from '../base/errors/is-error.ts'
import type { AttemptEnding } from '../model/attempt-ending.ts'
import type { Job } from '../model/jobs/job.ts'
import { describeError } from '../runtime/background/stored-values.ts'
import { awaitQueries } from '../transaction/own-client.ts'
import type { AnyJobContext } from './attempt.ts'
import { jobValues } from './values.ts'

/** The members of a single job's context that a batch does not have, however small it is. */
export const OWN_MEMBERS: object = Object.fromEntries(
  [
    'id',
    'input',
    'idempotencyKey',
    'attempt',
    'scheduledAt',
    'call',
    'transaction',
    'saveCheckpoint',
    'progress',
  ].map((name) => [name, undefined]),
)

/**
 * Returns the result or the error of each of `count` jobs. It is empty if the function has returned neither.
 *
 * @throws HF_JOB_INVALID
 */
export function toOutcomes(job: Job, returned: unknown, count: number): readonly unknown[] {
  const list: readonly unknown[] = Array.isArray(returned) ? returned.map(unwrapSettled) : []
  if (list.some((each) => isEnding(each) && !isError(each)))
    throw jobValues.invalidValue(
      `the batch of '${job.name}' has returned \`complete\` in an array. Return one \`complete\` for all jobs`,
    )
  if (list.length === count) return list
  if (job.result === undefined && !list.some(isError)) return []
  throw jobValues.invalidValue(
    `the batch of '${job.name}' must return an array with one element for each of its ${count} jobs`,
  )
}

/** An element of `Promise.allSettled` stands for its value or its error. A rejection would otherwise be a success. */
function unwrapSettled(element: unknown): unknown {
  const { status, value, reason } = Object(element)
  if (status !== 'fulfilled' && status !== 'rejected') return element
  const keys = Object.keys(Object(element)).join()
  if (keys === 'status,value') return value
  if (keys !== 'status,reason') return element
  return isError(reason) ? reason : new Error(describeError(reason))
}

function isEnding(value: unknown): value is AttemptEnding {
  return typeof value === 'object' && value !== null && '~ending' in value
}

/** Returns a job whose `run` passes it to the function of its batch, if it has one. */
export function implementBatch(job: Job): Job {
  const { batch } = job
  if (batch === undefined) return job
  const run = async (context: AnyJobContext): Promise<unknown> => {
    const { id, input, idempotencyKey, attempt, scheduledAt, complete, fail } = context
    const toOutcome = async (returned: unknown): Promise<unknown> => {
      const value = await awaitQueries(returned)
      if (isEnding(value)) return value
      let outcome: unknown
      try {
        outcome = toOutcomes(job, value, 1)[0]
      } catch (error) {
        // As after any invalid result, another attempt would repeat the effects in vain.
        return fail(error)
      }
      if (isError(outcome) && !isEnding(outcome)) throw outcome
      return outcome
    }
    const members = {
      items: [
        { id, input, idempotencyKey, attempt, scheduledAt, call: Reflect.get(context, 'call') },
      ],
      complete: (work, options) => complete((scope) => toOutcome(work(scope)), options),
    } satisfies Pick<AnyJobContext, 'complete'> & { readonly items: unknown }
    // The function was declared for this job's schemas, contract and database.
    return toOutcome(batch.run(Object.assign(context, OWN_MEMBERS, members) as never))
  }
  return { ...job, run }
}
