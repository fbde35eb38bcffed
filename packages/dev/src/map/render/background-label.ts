/**
 * Descriptions of workflows, schedules and leaders, shared by all renderers and by the diff.
 */
import { formatDuration, type LeaderEffect, plural, type RetryPolicy } from 'holdfast/internal'
import type {
  BackgroundCaller,
  FollowerNode,
  JobNode,
  LeaderNode,
  ProjectionNode,
  WorkflowNode,
  ScheduleNode,
  StepCall,
  StepNode,
} from '../background.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

/** Formats a declared duration, in hours or days if it is a whole number of them. */
export function formatLongDuration(ms: number): string {
  if (ms > 3 * DAY_MS && ms % DAY_MS === 0) return `${ms / DAY_MS} d`
  return ms > 0 && ms % HOUR_MS === 0 ? `${ms / HOUR_MS} h` : formatDuration(ms)
}

/** Formats the background callers of an edge: `workflow checkout, leader import`. */
export function formatCallers(callers: readonly BackgroundCaller[]): string {
  return callers.map(({ kind, name }) => `${kind} ${name}`).join(', ')
}

/** Describes the limits of a workflow. */
export function describeWorkflow({ steps, declared }: WorkflowNode): readonly string[] {
  const { max, maxPerKey } = declared.concurrency
  const end = steps.some(({ phase }) => phase === 'pivot') ? 'reaches its pivot' : 'completes'
  return [
    `compensated unless it ${end} within ${formatLongDuration(declared.timeoutMs)}`,
    ...(declared.repeatWhile === undefined ? [] : ['repeats, with that limit for each cycle']),
    ...(max === undefined ? [] : [`at most ${max} at a time`]),
    ...(maxPerKey === undefined ? [] : [`at most ${maxPerKey} per key`]),
  ]
}

/** Describes the limits of a job. */
export function describeJob(job: JobNode): readonly string[] {
  const { concurrency, rate, retry, breaker, timeoutMs } = job
  const delays = retry.delaysMs?.map(formatLongDuration).join(', ')
  const per = `per ${formatLongDuration(rate?.perMs ?? 0)}`
  const limits = [
    [concurrency.perInstance, 'at a time per instance'],
    [concurrency.max, 'at a time'],
    [concurrency.maxPerKey, 'at a time per key'],
    [rate?.max, per],
    [rate?.maxPerKey, `${per} per key`],
  ] as const
  return [
    ...limits.flatMap(([max, scope]) => (max === undefined ? [] : `${max} ${scope}`)),
    `${plural(retry.maxAttempts, 'attempt')} of up to ${formatLongDuration(timeoutMs)}`,
    delays && `retries after ${delays}`,
    breaker &&
      `breaker opens for ${formatLongDuration(breaker.cooldownMs)} after ${plural(breaker.failures, 'failure')}`,
    job.hasOnFailed && 'has onFailed',
  ].flatMap((each) => each || [])
}

/** Says what a step does: `call stock.reserve`, `for each item, at most 20`. */
export function describeAction(step: StepNode): string {
  if (step.kind === 'call') return `call ${step.call.callee}`
  if (step.kind === 'local') return 'local transaction'
  if (step.kind === 'run') return 'function, as a job'
  if (step.kind === 'child') return `child ${step.child}`
  if (step.kind === 'fanOut') return `${step.child} for each item, ${step.concurrency} at a time`
  if (step.kind === 'wait') return `wait for ${step.events.join(' or ')}`
  if (step.kind === 'sleep') {
    const { durationMs } = step
    return `sleep ${durationMs === undefined ? 'until a computed time' : formatLongDuration(durationMs)}`
  }
  if (step.kind === 'each') return `for each item, at most ${step.max}`
  if (step.kind === 'repeat') return `repeat, at most ${plural(step.max, 'time')}`
  return step.kind === 'parallel' ? 'in parallel' : 'group'
}

/** Says what undoes a step, or returns `undefined` if nothing does. */
export function describeCompensation(step: StepNode): string | undefined {
  if (step.kind === 'call') return step.compensation?.callee
  if (!('isCompensated' in step) || !step.isCompensated) return undefined
  return 'child' in step ? `undo ${step.child}` : describeAction(step)
}

/** Returns a step's name with its marks: `charge (PIVOT)`, `review (conditional)`. */
export function formatStepName({ name, phase, isConditional }: StepNode): string {
  if (phase === 'pivot') return `${name} (PIVOT)`
  return isConditional ? `${name} (conditional)` : name
}

/** Describes the timeout of a wait, or each layer that retries a step. */
export function describeLimits(step: StepNode, workflow: WorkflowNode): readonly string[] {
  if (step.kind === 'wait') {
    const then = step.handlesTimeout ? 'runs onTimeout' : 'compensates'
    return [`after ${formatLongDuration(step.timeoutMs)}, ${then}`]
  }
  if (!('retry' in step)) return []
  const durable = describeDurableRetry(step.retry, workflow, step.phase === 'before-pivot')
  if (step.kind === 'run') return [`timeout ${formatLongDuration(step.timeoutMs)}`, durable]
  return step.kind === 'call' ? [describeEdgeRetry(step.call), durable] : [durable]
}

/** Describes each layer that retries the compensation of a step. */
export function describeCompensationLimits(
  step: StepNode,
  workflow: WorkflowNode,
): readonly string[] {
  if (!('retry' in step)) return []
  const durable = describeDurableRetry(step.retry, workflow, false)
  if (step.kind !== 'call') return step.isCompensated ? [durable] : []
  return step.compensation === undefined ? [] : [describeEdgeRetry(step.compensation), durable]
}

function describeEdgeRetry({ policy: { attemptsMax, deadlineMs } }: StepCall): string {
  return `edge: ${plural(attemptsMax, 'attempt')} in ${formatDuration(deadlineMs)}`
}

/** `maxAttempts` and the workflow's timeout apply only while the workflow can still be compensated. */
function describeDurableRetry(
  { maxAttempts, maxDurationMs }: RetryPolicy,
  { declared }: WorkflowNode,
  canCompensate: boolean,
): string {
  if (!canCompensate) return `workflow: retries for ${formatLongDuration(maxDurationMs)}`
  const duration = formatLongDuration(Math.min(maxDurationMs, declared.timeoutMs))
  return Number.isFinite(maxAttempts)
    ? `workflow: ${plural(maxAttempts, 'attempt')} in ${duration}`
    : `workflow: retries for ${duration}`
}

/** Formats when a schedule runs: `30 2 * * * Europe/Berlin`. */
export function formatCron({ cron, timeZone }: ScheduleNode): string {
  return `${cron} ${timeZone}`
}

/** Describes the policy and the calls of a schedule. */
export function describeSchedule(schedule: ScheduleNode): readonly string[] {
  const { missed, maxCatchUp, timeoutMs, calls, service } = schedule
  const policies = {
    latest: 'runs the latest',
    all: `runs up to ${maxCatchUp}`,
    skip: 'skips them',
  }
  const callees = calls.map((edge) => edge.slice(service.length + 1))
  return [
    `missed slots: ${policies[missed]}`,
    `timeout ${formatLongDuration(timeoutMs)}`,
    callees.length === 0 ? 'no calls' : `may call ${callees.join(', ')}`,
  ]
}

/** Describes the timing of a leader. */
export function describeLeader({ everyMs, ttlMs, timeoutMs }: LeaderNode): readonly string[] {
  return [
    `every ${formatLongDuration(everyMs)}`,
    `lease ${formatDuration(ttlMs)}`,
    `timeout ${formatLongDuration(timeoutMs)}`,
  ]
}

/** Returns `database`, `events`, or the operation that is called. */
export function effectName(effect: LeaderEffect): string {
  return effect.kind === 'call' ? `${effect.target}.${effect.operation}` : effect.kind
}

/** Formats the protection of an effect. The dangerous one is in capitals. */
export function formatProtection({ protection }: LeaderEffect): string {
  return protection === 'unprotected' ? 'UNPROTECTED' : protection
}

/** Describes a follower: `bank.history: opened, deposited`. */
export function formatFollower({ history, events }: FollowerNode): string {
  return `${history}: ${events.join(', ')}`
}

/** Describes a version of a projection: `async: account → balance_v1`. */
export function formatProjection({ mode, streams, tables }: ProjectionNode): string {
  return `${mode}: ${streams.join(', ')} → ${tables.join(', ')}`
}
