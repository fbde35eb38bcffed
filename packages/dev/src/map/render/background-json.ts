/**
 * JSON renderer for workflows, schedules and leaders. `map-fields-are-only-added` and `unbounded-is-null` in `json.ts`
 * apply.
 */
import type { QueueLimit, RetryPolicy } from 'holdfast/internal'
import type { BackgroundWork, JobNode, WorkflowNode } from '../background.ts'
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
  publicCalls,
}: BackgroundWork): JsonFields {
  return {
    workflows: workflows.map(queueJson),
    schedules: schedules.map((each) => ({ ...each })),
    leaders: leaders.map((each) => ({ ...each })),
    ...(jobs.length === 0 ? {} : { jobs: jobs.map(queueJson) }),
    ...(projections.length === 0 ? {} : { projections: projections.map((each) => ({ ...each })) }),
    ...(publicCalls.length === 0 ? {} : { publicCalls: publicCalls.map((each) => ({ ...each })) }),
    ...(followers.length === 0 ? {} : { followers: followers.map((each) => ({ ...each })) }),
  }
}

function queueJson({ retry, concurrency, rate, breaker, ...node }: JobNode | WorkflowNode): Json {
  return {
    ...node,
    timeoutMs: node.timeoutMs ?? null,
    breaker: breaker ?? null,
    retry: retryJson(retry),
    concurrency: { perInstance: concurrency.perInstance ?? null, ...limitJson(concurrency) },
    rate: rate === undefined ? null : { perMs: rate.perMs, ...limitJson(rate) },
  }
}

function limitJson({ max, maxPerKey }: QueueLimit): Record<keyof QueueLimit, number | null> {
  return { max: max ?? null, maxPerKey: maxPerKey ?? null }
}

function retryJson({ maxAttempts, ...durations }: RetryPolicy): Json {
  return { maxAttempts: bounded(maxAttempts), ...durations }
}
