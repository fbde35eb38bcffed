/**
 * Lists what an operator can override in a worker, and what the declarations allow for each.
 */
import type { Work } from '../../runtime/work.ts'
import type { OverrideTarget, Target } from '../../runtime/override-target.ts'
import type { EventGroup } from '../../model/event.ts'
import { type Job, jobOperation } from '../../model/jobs/job.ts'

/** The `declared` of a target without limits. */
export const UNLIMITED: Target['declared'] = { concurrency: Infinity, rate: Infinity }

/** Returns the targets of a worker. */
export function listOverrideTargets(work: Work): readonly OverrideTarget[] {
  return [
    ...(work.otherTargets?.().targets ?? []),
    ...subscriptionTargets(work),
    ...work.jobs.map((job) => overrideTargetOf(work.name, job)),
  ].map((each) => Object.assign({ service: work.name }, each))
}

/** Requests, calls and events can be overridden for one tenant only if they have a principal. */
export function tenantFilterOf(events: EventGroup): Target['filters'] {
  return events['~contract'].principal === undefined ? [] : ['tenant']
}

/** Says what can be overridden for a job. */
export function overrideTargetOf(service: string, job: Job): Omit<OverrideTarget, 'service'> {
  return {
    name: jobOperation(service, job),
    kind: 'job',
    declared: {
      concurrency: Math.min(
        job.concurrency.perInstance ?? Infinity,
        job.concurrency.max ?? Infinity,
      ),
      rate: (1_000 * (job.rate?.max ?? Infinity)) / (job.rate?.perMs ?? 1),
    },
    filters: job.schedule === undefined ? ['tenant'] : [],
    effect:
      job.workflow === undefined
        ? 'Running jobs continue. The others wait in the queue.'
        : 'Steps in progress finish. The runs then wait, but their timeouts keep running.',
  }
}

function subscriptionTargets(work: Work): Target[] {
  const filters = tenantFilterOf(work.events)
  return work.subscriptions.map(({ event, concurrency = Infinity }) => {
    return {
      name: `${work.name}<${event.contract}.${event.name}`,
      kind: 'subscription',
      declared: { ...UNLIMITED, concurrency },
      filters,
      effect: `Events wait, and so do later events with the same key. If the backlog reaches its limit, ${event.contract} can no longer emit them. Work that tries then runs again, and repeats its commands that have no idempotency key.`,
      refusal:
        event.backlog.overflow === 'drop'
          ? "its backlog has `overflow: 'drop'`, so delaying its events could lose them"
          : undefined,
    }
  })
}
