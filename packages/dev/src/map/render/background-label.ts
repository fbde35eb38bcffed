/**
 * Descriptions of workflows, schedules and leaders, shared by all renderers and by the diff.
 */
import { formatDuration, type LeaderEffect, plural } from 'holdfast/internal'
import type {
  PublicCallNode,
  BackgroundCaller,
  FollowerNode,
  JobNode,
  LeaderNode,
  ProjectionNode,
  WorkflowNode,
  ScheduleNode,
  QueueNode,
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

/** Describes the timeout, the events and the limits of a workflow. */
export function describeWorkflow(workflow: WorkflowNode): readonly string[] {
  const { timeoutMs, events } = workflow
  return [
    timeoutMs === undefined ? 'no timeout' : `timeout ${formatLongDuration(timeoutMs)}`,
    ...(events.length === 0 ? [] : [`waits for ${events.join(', ')}`]),
    ...describeQueue(workflow, 'per step'),
  ]
}

/** Describes the limits of a job. */
export function describeJob(job: JobNode): readonly string[] {
  const limits = describeQueue(job, `of up to ${formatLongDuration(job.timeoutMs)}`)
  return job.hasOnFailed ? [...limits, 'has onFailed'] : limits
}

function describeQueue(
  { concurrency, rate, retry, breaker }: QueueNode,
  attempts: string,
): readonly string[] {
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
    `${plural(retry.maxAttempts, 'attempt')} ${attempts}`,
    delays && `retries after ${delays}`,
    breaker &&
      `breaker opens for ${formatLongDuration(breaker.cooldownMs)} after ${plural(breaker.failures, 'failure')}`,
  ].flatMap((each) => each || [])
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
    `missed occurrences: ${policies[missed]}`,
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

/** Describes the limits of the calls to users' URLs. */
export function formatPublicCalls({ timeoutMs, maxResponseBytes }: PublicCallNode): string {
  return `public addresses · ${formatDuration(timeoutMs)} · ${Math.ceil(maxResponseBytes / 1_024)} KiB`
}
