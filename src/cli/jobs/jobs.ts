/**
 * The `holdfast jobs` commands. Stored text is escaped, because it can come from a system's users.
 */
import { formatHistory } from '../format-history.ts'
import { formatProgress } from '../format-progress.ts'
import { formatWaits } from '../format-waits.ts'
import { escapeText } from '../../core/base/errors/escape.ts'
import { usageError } from '../../core/base/errors/error.ts'
import { explainJob } from '../../core/operate/jobs/explanations.ts'
import { toDeclaredName } from '../../core/model/worker-name.ts'
import { formatTimestamp } from '../../core/base/world/timestamp.ts'
import type { OperationResults } from '../../serve/extensions.ts'
import type { System } from '../../services/model/system.ts'
import { WORKFLOW_JOB_PREFIX } from '../../core/model/jobs/job.ts'
import { plural } from '../format.ts'
import { authorOf } from '../operations/author.ts'
import { runOnEachService, runOnService } from '../operations/connect.ts'
import { findQueue } from '../operations/find-queue.ts'
import {
  type FilterOptions,
  readSelection,
  type SelectionOptions,
} from '../operations/selection.ts'
import { paint, print, printJson } from '../output.ts'
import { printOverridesOf } from '../overrides/overrides.ts'
import { loadOrReadSystem } from '../project/read-system.ts'

interface ListOptions extends FilterOptions {
  readonly name?: string
  readonly limit: number
  readonly after?: string
  readonly json?: boolean
}

interface ChangeOptions extends SelectionOptions {
  readonly allow?: readonly string[]
  readonly assume?: string
  readonly result?: string
}

type ListedJob = OperationResults['jobs.list'][number] & { readonly service: string }

/** Prints jobs. Exits with 1 if a listed job is parked. */
export async function runList(folder: string, options: ListOptions): Promise<void> {
  const { status, tenant, error, limit, after: id } = options
  const system = await loadOrReadSystem(folder)
  const only = options.name === undefined ? undefined : await findQueue(system, 'job', options.name)
  const after = id === undefined ? undefined : await findCursor(system, id)
  const filter = { name: only?.name, status, tenant, error, after, limit: limit + 1 }
  const pages = await runOnEachService(system, 'jobs.list', filter, { only: only?.service })
  const found = pages.flatMap(({ service, result }) =>
    result.map((each) => Object.assign({ service: service.name }, each)),
  )
  const jobs = found.toSorted((one, other) => (one.cursor < other.cursor ? 1 : -1)).slice(0, limit)
  const hasMore = found.length > limit
  if (jobs.some((each) => each.status === 'parked')) process.exitCode = 1
  if (options.json) return printJson({ jobs, hasMore })
  await printOverridesOf(system, 'job', only)
  for (const each of jobs) print(formatJob(each))
  if (jobs.length === 0) print('no jobs match')
  if (hasMore) print(`There are more. Continue with --after ${jobs.at(-1)?.id}`)
}

async function findCursor(system: System, id: string): Promise<string> {
  const pages = await runOnEachService(system, 'jobs.list', { id })
  const [job] = pages.flatMap(({ result }) => result)
  if (job === undefined) throw usageError('--after needs the ID of a job that is still retained')
  return job.cursor
}

/** Prints one job. */
export async function runShow(
  given: string,
  id: string,
  folder: string,
  options: { readonly json?: boolean },
): Promise<void> {
  const system = await loadOrReadSystem(folder)
  const { service, name } = await findQueue(system, 'job', given)
  const details = await runOnService(system, service, 'jobs.show', { name, id })
  const job = { service: service.name, ...details }
  if (options.json) return printJson({ job })
  print(formatJob(job))
  print(`  ${explainJob(job)}`)
  const facts = {
    enqueued: formatTimestamp(job.enqueuedAtMs),
    started: job.startedAtMs === null ? null : formatTimestamp(job.startedAtMs),
    key: job.key || null,
    workflow:
      job.parent && `${job.parent.name.slice(WORKFLOW_JOB_PREFIX.length)} ${job.parent.runId}`,
    trace: job.traceId,
    ...job.payloads,
  }
  for (const [label, value] of Object.entries(facts)) {
    const text = typeof value === 'string' ? value : JSON.stringify(value)
    if (value !== null) print(`  ${label.padEnd(10)}  ${escapeText(text)}`)
  }
  for (const line of [...formatWaits(job.waitsFor), ...formatHistory(job.history)]) print(line)
}

const PAST_TENSES = { retry: 'retried', cancel: 'canceled', dismiss: 'dismissed' }

/** Retries, cancels or dismisses one job, or all that match a filter. */
export async function runChange(
  action: 'retry' | 'cancel' | 'dismiss',
  given: string,
  operands: readonly string[],
  options: ChangeOptions,
): Promise<void> {
  const { id, folder } = readSelection('job', operands, options)
  const { all = false, yes = false, status, tenant, error, allow, assume, result } = options
  const system = await loadOrReadSystem(folder)
  const { service, name } = await findQueue(system, 'job', given)
  const dryRun = all && !yes
  const repair = action === 'retry' && { allow, assume, result }
  const parameters = {
    name,
    id,
    all,
    status,
    tenant,
    error,
    dryRun,
    ...repair,
    ...authorOf(options),
  }
  const { count, notes } = await runOnService(system, service, `jobs.${action}`, parameters)
  if (options.json) return printJson({ service: service.name, name, dryRun, count, notes })
  const jobs = plural(count, 'job')
  const change = assume ? `record ${jobs} as ${assume}` : `${action} ${jobs}`
  if (dryRun) print(`Nothing was changed. Pass --yes to ${change}.`)
  else if (assume) print(`${jobs} recorded as ${assume}`)
  else print(`${jobs} ${PAST_TENSES[action]}`)
  if (assume === 'succeeded')
    print(
      'A worker completes each job if the result fits, and otherwise parks it again with the reason.',
    )
  if (assume === 'failed')
    print('`onFailed` then runs, also if it has run after an earlier failure.')
  for (const note of notes) print(note)
}

function formatJob(job: Omit<ListedJob, 'cursor'>): string {
  const { service, name, id, status, account, progress, failures, dueAtMs, error } = job
  const parts = [
    id,
    status,
    job.remark,
    job.isCanceled && status === 'running' && 'being canceled',
    job.version > 1 && `version ${job.version}`,
    account && `account ${account}`,
    job.key && `key ${job.key}`,
    progress && formatProgress(progress),
    failures > 0 && plural(failures, 'failed attempt'),
    job.isBreakerOpen && `circuit breaker open${job.key && ` for ${job.key}`}`,
    dueAtMs !== null && `due ${formatTimestamp(dueAtMs)}`,
  ]
  const line = `${paint('cyan', toDeclaredName(`${service}#${name}`))}  ${escapeText(parts.filter(Boolean).join('  '))}`
  return error === null ? line : `${line}\n  ${paint('red', escapeText(error))}`
}
