/**
 * The words in which the console and the command line say what has become of a job. They have no payloads.
 */
import { plural } from '../../base/errors/plural.ts'
import type { JobSummary } from './show-jobs.ts'
import { EFFECT_WORDS } from './effects.ts'

/** What an operator must know about a job whose `effect` is unknown. */
export const UNKNOWN_OUTCOME = 'Its outcome is unknown: an attempt may have taken effect.'

/** Says where a job stands, what has become of a cancellation, and what is left of its effect. */
export function explainJob(job: JobSummary): string {
  return [describeStatus(job), describeCancellation(job), describeEffect(job)]
    .filter(Boolean)
    .join(' ')
}

function describeStatus({ status, failures, canRetry, parent, isCanceled }: JobSummary): string {
  const after = failures === 0 ? '' : ` after ${plural(failures, 'failed attempt')}`
  if (status === 'canceled') return 'It was canceled, and can never run again.'
  if (status === 'completed') return `It has completed${after}.`
  if (isCanceled) return 'It was canceled, and its attempt is being stopped.'
  if (status !== 'failed') return `It is ${status}${after}.`
  if (canRetry) return `It has ended${after}, and runs again only if you retry it.`
  if (parent !== null)
    return `It has ended${after}. To run it again, repair the run that started it.`
  return 'It cannot be retried, because a later job has its unique key or its payloads were erased.'
}

function describeCancellation({ status, isCanceled, isUnwanted }: JobSummary): string | undefined {
  if (!isUnwanted || isCanceled) return undefined
  if (status === 'completed' || status === 'failed') return `Its ${EFFECT_WORDS.tooLate}.`
  return 'A cancellation was requested, and waits for its outcome.'
}

function describeEffect({ status, effect, failures, error }: JobSummary): string | undefined {
  const isUnderWay = status === 'running' && failures === 0 && error === null
  if (effect === 'unknown' && !isUnderWay) return UNKNOWN_OUTCOME
  if (effect === 'stands' && (status === 'failed' || status === 'canceled'))
    return `What it has committed up to its checkpoint is ${EFFECT_WORDS.stands}.`
  return undefined
}
