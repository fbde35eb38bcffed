/**
 * The `holdfast schedules` commands, for declared schedules and those that were created at run time.
 */
import { toDeclaredName } from '../../core/model/worker-name.ts'
import { escapeText } from '../../core/base/errors/escape.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { jobOperation, scheduleOperation, WORKFLOW_JOB_PREFIX } from '../../core/model/jobs/job.ts'
import { toIdArguments } from '../../core/runtime/tenant-id.ts'
import type { Service } from '../../services/model/service.ts'
import type { System } from '../../services/model/system.ts'
import type { OperationResults } from '../../serve/extensions.ts'
import type { ScheduleStatus } from '../../core/operate/schedules/operations.ts'
import { plural } from '../format.ts'
import { authorOf, type AuthorOptions } from '../operations/author.ts'
import { runOnEachService, runOnService, withOperations } from '../operations/connect.ts'
import { paint, print, printJson } from '../output.ts'
import { isStoredSystem, loadOrReadSystem } from '../project/read-system.ts'
import { needsCodeError } from '../../console/stored-work.ts'

interface ListOptions {
  readonly json?: boolean
  readonly job?: string
  readonly tenant?: string
  readonly after?: string
}

interface ChangeOptions extends AuthorOptions {
  readonly json?: boolean
  readonly id?: string
  readonly tenant?: string
  readonly from?: string
  readonly to?: string
  readonly allow?: readonly string[]
}

/** The number of schedules from run time after which the search for those that need attention stops. */
const PROBLEMS_MAX = 100

/**
 * Prints the declared schedules and the others that need attention, or those of a job. Exits with 1 if one is failing
 * or overdue.
 */
export async function runList(folder: string, options: ListOptions): Promise<void> {
  if (options.job !== undefined)
    return listOfJob(await loadOrReadSystem(folder), options.job, options)
  if ((options.tenant ?? options.after) !== undefined)
    throw new HoldfastError('HF_USAGE', { detail: '--tenant and --after need --job' })
  const system = await loadOrReadSystem(folder)
  const schedules: ScheduleStatus[] = []
  let hasMore = false
  for (const { service, result } of await runOnEachService(system, 'schedules.list')) {
    const problems = await findProblems(system, service)
    schedules.push(...result, ...problems.slice(0, PROBLEMS_MAX))
    hasMore ||= problems.length > PROBLEMS_MAX
  }
  if (schedules.some(needsAttention)) process.exitCode = 1
  if (options.json) return printJson({ schedules, ...(hasMore && { hasMore }) })
  for (const each of schedules) printSchedule(each)
  if (hasMore) print('More schedules need attention. For all those of a job, add --job <name>')
  if (schedules.length === 0)
    print('no declared schedules. For those that were created at run time, add --job <name>')
}

/** Finds the failing and overdue schedules among those that were created at run time. */
function findProblems(system: System, service: Service): Promise<ScheduleStatus[]> {
  return withOperations(system, service, async (run) => {
    const problems: ScheduleStatus[] = []
    let after: string | undefined
    do {
      const { items, next } = await run('schedules.search', { needsAttention: true, after })
      problems.push(...items.filter((each) => each.id !== '' && needsAttention(each)))
      after = next ?? undefined
    } while (after !== undefined && problems.length <= PROBLEMS_MAX)
    return problems
  })
}

async function listOfJob(system: System, job: string, options: ListOptions): Promise<void> {
  const { tenant, after } = options
  const { service, name } = findByName(system, 'job', job)
  const page = await runOnService(system, service, 'jobSchedules.list', { name, tenant, after })
  if (page.schedules.some(needsAttention)) process.exitCode = 1
  if (options.json) return printJson(page)
  for (const each of page.schedules) printSchedule(each)
  if (page.schedules.length === 0) print('no schedules')
  if (page.next !== null) print(`For the next page, add: --after ${page.next}`)
}

/** Enqueues one extra run of a schedule. */
export async function runTrigger(
  given: string,
  folder: string,
  options: ChangeOptions,
): Promise<void> {
  await runChange(
    'trigger',
    { given, folder, ...options },
    ({ scheduledAt }) =>
      `will run once more, for ${scheduledAt}. To see the result, run: holdfast jobs list`,
  )
}

/** Requests the past occurrences of a period. */
export async function runBackfill(
  given: string,
  folder: string,
  options: ChangeOptions,
): Promise<void> {
  await runChange('backfill', { given, folder, ...options }, ({ occurrences, skipped }) => {
    const summary = `will run ${plural(occurrences, 'occurrence')}`
    if (skipped === 0) return summary
    return `${summary}, and skips ${skipped} that have run, are queued or wait for a retry`
  })
}

async function runChange<A extends 'trigger' | 'backfill'>(
  action: A,
  options: ChangeOptions & { readonly given: string; readonly folder: string },
  describe: (result: OperationResults[`schedules.${A}`]) => string,
): Promise<void> {
  const { given, id, tenant, from, to, allow } = options
  const isDeclared = id === undefined
  if (isDeclared && tenant !== undefined)
    throw new HoldfastError('HF_USAGE', { detail: '--tenant needs --id' })
  const system = await loadOrReadSystem(options.folder)
  if (isStoredSystem(system)) throw needsCodeError('enqueuing the occurrences of a schedule')
  const { service, name, operation } = findByName(system, isDeclared ? 'schedule' : 'job', given)
  const result = await runOnService(system, service, `schedules.${action}` as const, {
    name,
    ...(!isDeclared && { id, tenant }),
    ...(action === 'backfill' && { from, to, allow }),
    ...authorOf(options),
  })
  if (options.json) printJson({ service: service.name, name, id, tenant, ...result })
  else
    print(
      `${paint('cyan', toDeclaredName(isDeclared ? operation : `${operation} ${id}`))}  ${describe(result)}`,
    )
}

function findByName(
  system: System,
  kind: 'schedule' | 'job',
  given: string,
): { readonly service: Service; readonly name: string; readonly operation: string } {
  const all = system.services.flatMap((service) =>
    kind === 'job'
      ? service.jobs.map((job) => ({
          service,
          name: job.name,
          operation: jobOperation(service.name, job),
        }))
      : service.schedules.map(({ name }) => ({
          service,
          name,
          operation: scheduleOperation(service.name, name),
        })),
  )
  const matches = all.filter(({ name, operation }) => given === name || given === operation)
  if (matches[0] !== undefined && matches.length === 1) return matches[0]
  const list = (found: typeof all): string => found.map(({ operation }) => operation).join(', ')
  throw new HoldfastError('HF_USAGE', {
    detail:
      matches.length === 0
        ? `unknown ${kind} '${given}'. Declared ${kind}s: ${list(all) || 'none'}`
        : `several services have a ${kind} '${given}'. Use one of: ${list(matches)}`,
    ...(kind === 'schedule' &&
      matches.length === 0 && {
        fix: 'For a schedule that was created at run time, give the name of its job and --id.',
      }),
  })
}

function needsAttention({ status }: ScheduleStatus): boolean {
  return status === 'failing' || status === 'overdue'
}

function printMissed({ name, id }: NonNullable<ScheduleStatus['missedWork']>): void {
  const [command, target] = name.startsWith(WORKFLOW_JOB_PREFIX)
    ? ['workflows', `${name.slice(WORKFLOW_JOB_PREFIX.length)} ${toIdArguments(id)}`]
    : ['jobs', `${name} ${id}`]
  print(escapeText(`    To run the missed occurrences: holdfast ${command} retry ${target}`))
  print(escapeText(`    To drop them: holdfast ${command} dismiss ${target} --reason <text>`))
}

function printSchedule(schedule: ScheduleStatus): void {
  const { service, name, tenant, id, status, cron, timeZone, declared, lastError } = schedule
  const title = `${id ? `${name} ${id}` : toDeclaredName(scheduleOperation(service, name))}${tenant && ` (tenant ${tenant})`}`
  const state = needsAttention(schedule) ? paint('red', status) : status
  print(`${paint('cyan', escapeText(title))}  ${escapeText(`'${cron}' ${timeZone}`)}  ${state}`)
  if (status === 'new') return print('    No instance has started with this schedule yet.')
  const next = status === 'undeclared' ? '' : `  next ${schedule.nextAt}`
  print(`    last enqueued ${schedule.lastAt ?? 'never'}${next}`)
  if (schedule.unfinishedJob !== null) print(`    Job ${schedule.unfinishedJob} has not finished.`)
  if (lastError !== null) print(`    ${escapeText(lastError)}`)
  if (schedule.missedWork !== undefined) printMissed(schedule.missedWork)
  if (declared === null) return
  print(
    `    This release declares '${declared.cron}' ${declared.timeZone}, which takes effect when only its instances are running.`,
  )
}
