/**
 * Implements `overview` of `jobs` and `workflows`, with the statements that the console runs.
 */
import type { Job } from '../../model/jobs/job.ts'
import type { TenantOption, WorkOverview } from '../../model/jobs/work-filter.ts'
import { assertKnownOptions } from '../../model/options.ts'
import { mergeChanges, readOverrideLog, selectInForce } from '../overrides/store.ts'
import { type Call, toSelection } from '../search/filter.ts'
import { findService } from '../overrides/work-overrides.ts'
import { liveWorkersSql } from './processes.ts'
import { buildStatement } from '../search/selection.ts'
import { countStatuses } from '../search/status-counts.ts'
import { withJsonRows } from '../../jobs/store.ts'
import { overrideTargetsOf } from '../../jobs/queue-definition.ts'

/** `service` is the one that runs the job, if the client knows it. @throws HF_DB_* (effect none) */
export async function readWorkOverview(
  call: Call & { readonly service: string | undefined },
  job: Job,
  options: TenantOption,
): Promise<WorkOverview<string>> {
  assertKnownOptions('the options', options, ['tenant'])
  const selection = toSelection(call, options)
  const {
    all: _all,
    unfinished: _unfinished,
    finished: _finished,
    ...counts
  } = await countStatuses(call.store.executor, selection)

  const executor = withJsonRows(call.store.executor)
  const targets = overrideTargetsOf(await findService(executor, job, call.service), job)
  const log = await readOverrideLog(executor)
  const limits = selectInForce(mergeChanges([log]), log.nowMs)
    .filter(
      ({ target, tenant }) => targets.includes(target) && ['', selection.tenant].includes(tenant),
    )
    .map((each) => each.limits)
  const lowest = (field: 'concurrency' | 'rate'): number | null => {
    const values = limits.flatMap((each) => each[field] ?? [])
    return values.length === 0 ? null : Math.min(...values)
  }

  const { text, params } = buildStatement((bind) => liveWorkersSql(bind, job.name))
  return {
    counts,
    isPaused: limits.some(({ pause }) => pause === true),
    limits: { concurrency: lowest('concurrency'), rate: lowest('rate') },
    workers: (await executor.query(text, params)).rows.length,
  }
}
