/**
 * JSON renderer for workflows, schedules and leaders. J1 and J2 in `json.ts` apply.
 */
import type { QueueLimit, RetryPolicy } from 'holdfast/internal'
import type { BackgroundWork, JobNode, WorkflowNode, StepNode } from '../background.ts'
import { bounded, type Json } from './json-value.ts'

type JsonFields = Readonly<Record<string, Json>>

/** Returns the `workflows`, `schedules` and `leaders` fields of the map. */
export function backgroundJson({
  jobs,
  workflows,
  schedules,
  leaders,
  projections,
  followers,
}: BackgroundWork): JsonFields {
  return {
    workflows: workflows.map(workflowJson),
    schedules: schedules.map((each) => ({ ...each })),
    leaders: leaders.map((each) => ({ ...each })),
    ...(jobs.length === 0 ? {} : { jobs: jobs.map(jobJson) }),
    ...(projections.length === 0 ? {} : { projections: projections.map((each) => ({ ...each })) }),
    ...(followers.length === 0 ? {} : { followers: followers.map((each) => ({ ...each })) }),
  }
}

/** Converts a workflow to a JSON value. */
export function workflowJson({ id, service, name, steps, declared }: WorkflowNode): Json {
  const { version, timeoutMs, concurrency } = declared
  return {
    id,
    service,
    name,
    version,
    timeoutMs,
    concurrency: limitJson(concurrency),
    ...(declared.repeatWhile === undefined ? {} : { repeats: true }),
    steps: steps.map(stepJson),
  }
}

function jobJson({ retry, concurrency, rate, breaker, ...job }: JobNode): Json {
  return {
    ...job,
    breaker: breaker ?? null,
    retry: retryJson(retry),
    concurrency: { ...concurrency, ...limitJson(concurrency) },
    rate: rate === undefined ? null : { ...rate, ...limitJson(rate) },
  }
}

function limitJson({ max, maxPerKey }: QueueLimit): Record<keyof QueueLimit, number | null> {
  return { max: max ?? null, maxPerKey: maxPerKey ?? null }
}

function stepJson(step: StepNode): Json {
  const { name, kind, phase, isConditional } = step
  return { name, kind, phase, conditional: isConditional, ...detailsJson(step) }
}

function detailsJson(step: StepNode): JsonFields {
  if (step.kind === 'call') {
    const compensation = step.compensation?.edge ?? null
    return { call: step.call.edge, compensation, retry: retryJson(step.retry) }
  }
  if (step.kind === 'local')
    return { compensated: step.isCompensated, retry: retryJson(step.retry) }
  if (step.kind === 'run')
    return {
      compensated: step.isCompensated,
      retry: retryJson(step.retry),
      timeoutMs: step.timeoutMs,
    }
  if ('child' in step)
    return { child: step.child, concurrency: step.concurrency, compensated: step.isCompensated }
  if (step.kind === 'sleep') return { durationMs: step.durationMs ?? null }
  if (step.kind === 'wait')
    return { events: step.events, timeoutMs: step.timeoutMs, handlesTimeout: step.handlesTimeout }
  const branches = step.branches.map((branch) => branch.map(stepJson))
  return 'max' in step ? { max: step.max, branches } : { branches }
}

function retryJson({ maxAttempts, ...durations }: RetryPolicy): Json {
  return { maxAttempts: bounded(maxAttempts), ...durations }
}
