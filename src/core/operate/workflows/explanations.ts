/**
 * The words in which the console and the command line say what has become of a run. Apart from `describeCause`,
 * they have no payloads.
 */
import { type Effect, EFFECT_WORDS } from '../jobs/effects.ts'
import type { WorkflowDetails } from './show-runs.ts'
import type { OperatorCancelResult } from './end-run.ts'
import { AWAITS_PARENT, timelineOf } from './timeline.ts'

const NAMES_MAX = 10

const ENDINGS = {
  refused: 'A call was refused with a business error',
  failed: 'It has failed',
  aborted: 'Its own code has rejected it',
  timeout: 'Its deadline has passed',
  canceled: 'It was canceled',
}

const TOO_LATE = `Its ${EFFECT_WORDS.tooLate}`

const AFTER_PIVOT =
  `${TOO_LATE}: it has passed its pivot, so it and its children go on. ` +
  'It is canceled only if it starts another cycle.'

const DURING_PIVOT =
  'Its pivot is in progress. It and its children are canceled only if the pivot fails.'

/** What an operator's cancellation has achieved. */
export const CANCEL_MESSAGES: Readonly<Record<OperatorCancelResult, string>> = {
  canceled:
    'It was canceled, together with any children. Only the steps that have a compensation will be undone.',
  pending: DURING_PIVOT,
  'too-late': AFTER_PIVOT,
  compensating: 'It is already being compensated.',
  compensated: 'It has already been compensated. A repair now has the risk `canceled`.',
  failed: 'It has already failed. A repair now has the risk `canceled`.',
}

/** Says what `abandonRun` has left. */
export function describeAbandonedSteps(steps: readonly string[]): string | undefined {
  if (steps.length === 0) return undefined
  return `These steps are or may be ${EFFECT_WORDS.stands}, and were not undone: ${steps.join(', ')}.`
}

/** Says where a run stands, what has become of a cancellation, and what is left of its steps. */
export function explainRun(run: WorkflowDetails): string {
  return [describeStatus(run), describeCancellation(run), ...describeSteps(run)]
    .filter(Boolean)
    .join(' ')
}

/** Returns why a run has stopped going forward, or else the request for a cancellation that has not stopped it. */
export function describeCause({ failure, cancelReason }: WorkflowDetails): string | null {
  if (failure !== undefined) return failure.message
  if (cancelReason === null) return null
  const byWhom = /^Canceled( by .*)?$/s.exec(cancelReason)
  return `A cancellation was requested${byWhom === null ? `: ${cancelReason}` : (byWhom[1] ?? '')}`
}

function describeStatus(run: WorkflowDetails): string {
  const { status, phase, failure, steps, awaitsParent } = run
  const cause =
    ENDINGS[failure?.reason ?? 'failed'] + (failure?.step ? ` in '${failure.step}'` : '')
  if (status === 'completed') return 'It has completed.'
  if (status === 'failed' || status === 'compensated') return `${cause}.`
  if (status === 'compensating' && awaitsParent) return `${cause}. ${AWAITS_PARENT}`
  if (status === 'compensating') return `${cause}, and it is being compensated.`
  if (status === 'abandoned') return 'An operator has abandoned it.'
  if (status === 'unmatched') return 'Events have arrived for it, but it has not been started.'
  const where = steps.length === 0 ? '' : ` at '${steps.join("', '")}'`
  if (phase === 'compensating') return `${cause}, and its compensation is ${status}${where}.`
  return `It is ${status}${where}.`
}

function describeCancellation({ cancelReason, phase, pivot }: WorkflowDetails): string | undefined {
  if (cancelReason === null) return undefined
  if (phase === 'completed') return `${TOO_LATE}.`
  if (phase !== 'running') return undefined
  if (pivot === 'passed') return AFTER_PIVOT
  return pivot === 'sent'
    ? `A cancellation is pending. ${DURING_PIVOT}`
    : 'A cancellation is pending.'
}

/** A run that goes forward or has completed is meant to have effects, so only its unknown outcomes are named. */
function describeSteps(run: WorkflowDetails): string[] {
  const steps = timelineOf(run).filter((each) => !each.isCompensation && each.effectText)
  const list = (effect: Effect, words: string): string[] => {
    const names = steps.flatMap((each) => (each.effect === effect ? `'${each.name}'` : []))
    if (names.length === 0) return []
    const rest = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : ''
    const label = words.charAt(0).toUpperCase() + words.slice(1)
    return [`${label}: ${names.slice(0, NAMES_MAX).join(', ')}${rest}.`]
  }
  const unknown = list('unknown', EFFECT_WORDS.unknown)
  if (['running', 'completed', 'unmatched'].includes(run.phase)) return unknown
  if (run.isErased) return ['Its steps were erased.']
  const left = [...list('stands', EFFECT_WORDS.stands), ...unknown]
  if (run.cycle > 0) left.push('Its earlier cycles are never undone.')
  const undone = list('undone', EFFECT_WORDS.undone)
  if (run.isPaged) return [...left, ...undone, 'That covers only the steps on this page.']
  return [...(left.length > 0 ? left : [`No step is ${EFFECT_WORDS.stands}.`]), ...undone]
}
