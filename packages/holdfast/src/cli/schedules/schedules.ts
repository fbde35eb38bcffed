/**
 * The `holdfast schedules` commands, which list schedules and request a run.
 */
import { escapeText, HoldfastError } from '../../base/errors/index.ts'
import { scheduleOperation, type Service, type System } from '../../model/index.ts'
import type { ScheduleStatus, Trigger } from '../../features/schedules/index.ts'
import { plural } from '../format.ts'
import { authorOf, type AuthorOptions } from '../operations/author.ts'
import { runOnEachService, runOnService } from '../operations/connect.ts'
import { paint, print, printJson } from '../output.ts'
import { loadSystem } from '../project/load-system.ts'

interface OutputOptions {
  readonly json?: boolean
}

/** Prints every schedule. Exits with 1 if one is failing or overdue. */
export async function runList(folder: string, options: OutputOptions): Promise<void> {
  const found = await runOnEachService(await loadSystem(folder), 'schedules.list')
  const schedules = found.flatMap(({ result }) => result)
  if (schedules.some(needsAttention)) process.exitCode = 1
  if (options.json) return printJson({ schedules })
  for (const each of schedules) printSchedule(each)
  if (schedules.length === 0) print('no schedules')
}

/** Requests one run of a schedule. Exits with 1 if it is running, because nothing is changed. */
export async function runTrigger(
  given: string,
  folder: string,
  options: OutputOptions & AuthorOptions,
): Promise<void> {
  const system = await loadSystem(folder)
  const { service, name, operation } = findSchedule(system, given)
  const trigger = await runOnService(system, service, 'schedules.trigger', {
    name,
    ...authorOf(options),
  })
  if (trigger.outcome === 'running') process.exitCode = 1
  if (options.json) return printJson({ service: service.name, name, ...trigger })
  print(`${paint('cyan', operation)}  ${describeTrigger(trigger)}`)
}

function describeTrigger({ outcome, slot }: Trigger): string {
  if (outcome === 'running') return `is busy with the slot ${slot}. Nothing was changed.`
  const what = outcome === 'added' ? 'an extra run with the slot' : 'the pending slot'
  return `${what} ${slot} is due now. To see the result, run: holdfast schedules list`
}

function findSchedule(
  system: System,
  given: string,
): { readonly service: Service; readonly name: string; readonly operation: string } {
  const all = system.services.flatMap((service) =>
    service.schedules.map(({ name }) => ({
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
        ? `unknown schedule '${given}'. Declared schedules: ${list(all) || 'none'}`
        : `several services have a schedule '${given}'. Use one of: ${list(matches)}`,
  })
}

function needsAttention({ status }: ScheduleStatus): boolean {
  return status === 'failing' || status === 'overdue'
}

function printSchedule(schedule: ScheduleStatus): void {
  const { service, name, status, cron, timeZone, declared, slot, nextAt, lastError } = schedule
  const title = paint('cyan', escapeText(scheduleOperation(service, name)))
  const state = needsAttention(schedule) ? paint('red', status) : status
  print(`${title}  ${escapeText(`'${cron}' ${timeZone}`)}  ${state}`)
  if (status === 'new') return print('    No instance has started with this schedule yet.')
  const next = status === 'undeclared' ? '' : `  next slot ${slot}`
  print(`    last committed ${schedule.lastSlot ?? 'never'}${next}`)
  if (status === 'failing' && lastError !== null) {
    print(`    ${plural(schedule.attempts, 'attempt')}, next at ${nextAt}`)
    print(`    ${escapeText(lastError)}`)
  }
  if (declared === null) return
  print(
    `    This release declares '${declared.cron}' ${declared.timeZone}, which takes effect when only its instances are running.`,
  )
}
