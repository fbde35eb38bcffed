/**
 * The `holdfast workflows` commands, which inspect and control runs.
 */
import { escapeText, isHoldfastError, usageError } from '../../base/errors/index.ts'
import { qualifyId } from '../../execution/auth/index.ts'
import type { OperationResults } from '../../features/index.ts'
import { describeUncheckedSteps } from '../../features/workflows/index.ts'
import type { Service, System } from '../../model/index.ts'
import { COUNT_MAX } from '../arguments.ts'
import { plural } from '../format.ts'
import { authorOf } from '../operations/author.ts'
import { runOnEachService, runOnService, withOperations } from '../operations/connect.ts'
import { findQueue } from '../operations/find-queue.ts'
import { readSelection, type SelectionOptions } from '../operations/selection.ts'
import { print, printJson } from '../output.ts'
import { printOverridesOf } from '../overrides/overrides.ts'
import { loadSystem } from '../project/load-system.ts'
import { formatDetails, formatSummary, formatTitle } from './format-workflow.ts'

interface ListOptions extends SelectionOptions {
  readonly status: string
  readonly name?: string
  readonly limit: number
  readonly after?: string
}

interface RetryOptions extends SelectionOptions {
  readonly assume?: string
  readonly result?: string
  readonly step?: string
}

interface Operands {
  readonly id: string
  readonly folder: string
}

/** Without `--all`, `--tenant` belongs to the ID. */
const NEED_ALL = ['status', 'error', 'yes']

/** Prints runs. Exits with 1 if a listed run is stuck. */
export async function runList(folder: string, options: ListOptions): Promise<void> {
  const { status, tenant, error, limit, after } = options
  const system = await loadSystem(folder)
  const only =
    options.name === undefined ? undefined : await findQueue(system, 'workflow', options.name)
  const filter = {
    ...(after !== undefined && (await findPosition(system, only, after))),
    name: only?.name,
    status: status === 'all' ? undefined : status,
    tenant,
    error,
    limit: limit + 1,
  }
  const pages = await runOnEachService(system, 'workflows.list', filter, { only: only?.service })
  const found = pages.flatMap(({ service, result }) =>
    result.map((each) => Object.assign({ service: service.name }, each)),
  )
  const runs = found.toSorted((one, other) => other.startedAtMs - one.startedAtMs).slice(0, limit)
  const hasMore = found.length > limit
  if (runs.some(({ stuckReason }) => stuckReason !== null)) process.exitCode = 1
  if (options.json) return printJson({ runs, hasMore })
  await printOverridesOf(system, 'workflow', only)
  for (const each of runs) print(formatSummary(each))
  if (runs.length === 0) print(status === 'all' ? 'no runs' : `no ${status} runs`)
  if (hasMore) print('There are more. Increase --limit, or use --name with --after <id>.')
}

async function findPosition(
  system: System,
  workflow: { readonly service: Service; readonly name: string } | undefined,
  id: string,
): Promise<object> {
  if (workflow === undefined) throw usageError('--after needs --name')
  const { service, name } = workflow
  const { startedAtMs } = await runOnService(system, service, 'workflows.show', { name, id })
  return { beforeMs: startedAtMs, beforeName: name, beforeId: id }
}

/** Prints one run. */
export async function runShow(
  given: string,
  operands: Operands,
  options: SelectionOptions,
): Promise<void> {
  const [{ service }, details] = await runOnOne(
    'workflows.show',
    { given, ...operands },
    options,
    {},
  )
  const run = { service, ...details }
  if (options.json) return printJson({ run })
  print(formatDetails(run))
}

/** Retries the failing steps of a run, or records the outcome that the operator has established. */
export async function runRetry(
  given: string,
  operands: readonly string[],
  options: RetryOptions,
): Promise<void> {
  const { assume, result, step } = options
  const { id, folder } = readSelection('run', operands, options, NEED_ALL)
  if (id === undefined && (assume ?? result ?? step) !== undefined)
    throw usageError('--assume, --result and --step need the ID of one run')
  if (id === undefined) return changeAll('retry', given, folder, options)
  const parameters = { assume, result, step, ...authorOf(options) }
  const [run, steps] = await runOnOne('workflows.retry', { given, id, folder }, options, parameters)
  if (options.json) return printJson({ ...run, steps, assumed: assume ?? null })
  const subjects = steps.map(({ name, isCompensation }) =>
    isCompensation ? `the compensation of ${name}` : name,
  )
  const change = assume === undefined ? 'is due now' : `is recorded as ${assume}`
  print(`${formatTitle(run)}  ${escapeText(subjects.join(', ')) || 'the run'} ${change}`)
  if (steps.length === 0) print('It becomes stuck again unless the cause has been removed.')
}

const CANCEL_OUTCOMES: Readonly<Record<OperationResults['workflows.cancel'], string>> = {
  canceled: 'canceled',
  pending: 'its pivot is in progress. It is compensated only if the pivot fails.',
  'too-late': 'has passed its pivot. It is canceled only if it starts another cycle.',
  compensating: 'is already being compensated',
  compensated: 'has already been compensated. Nothing was changed.',
}

/** Cancels a run. Exits with 1 if it has passed its pivot. */
export async function runCancel(
  given: string,
  operands: readonly string[],
  options: SelectionOptions,
): Promise<void> {
  const { id, folder } = readSelection('run', operands, options, NEED_ALL)
  if (id === undefined) return changeAll('cancel', given, folder, options)
  const [run, result] = await runOnOne(
    'workflows.cancel',
    { given, id, folder },
    options,
    authorOf(options),
  )
  if (result === 'too-late') process.exitCode = 1
  if (options.json) return printJson({ ...run, result })
  print(`${formatTitle(run)}  ${CANCEL_OUTCOMES[result]}`)
}

/** Changes the runs that match one by one, so each has its own checks, fence and history. */
async function changeAll(
  action: 'retry' | 'cancel',
  given: string,
  folder: string,
  options: SelectionOptions,
): Promise<void> {
  const { status = 'unfinished', tenant, yes = false, json } = options
  // Every error contains the empty text, and only a run with an error can be retried.
  const error = options.error ?? (action === 'retry' ? '' : undefined)
  const system = await loadSystem(folder)
  const { service, name } = await findQueue(system, 'workflow', given)
  if (!json) await printOverridesOf(system, 'workflow', { service, name })
  const filter = { name, status, tenant, error, limit: COUNT_MAX + 1 }
  const found = await runOnService(system, service, 'workflows.list', filter)
  if (found.length > COUNT_MAX) throw usageError(`over ${COUNT_MAX} runs match. Narrow the filter`)
  const mayRepeatEffects = action === 'retry' && error !== 'HF_OUTCOME_UNKNOWN'
  const runs = found.filter(({ isOutcomeUnknown }) => !(mayRepeatEffects && isOutcomeUnknown))
  if (!json && runs.length < found.length)
    print(
      `Left out ${plural(found.length - runs.length, 'run')} whose step may have taken effect. ` +
        'Those need their IDs, or `--error HF_OUTCOME_UNKNOWN`.',
    )
  const workflow = { service: service.name, name }
  const results: { id: string; outcome: string }[] = []
  await withOperations(system, service, async (run) => {
    for (const { id } of yes ? runs : []) {
      const outcome = await run(`workflows.${action}`, { name, id, ...authorOf(options) }).then(
        (result) => {
          if (result === 'too-late') process.exitCode = 1
          return typeof result === 'string' ? CANCEL_OUTCOMES[result] : 'retried'
        },
        (cause: unknown) => {
          if (!isHoldfastError(cause, 'HF_USAGE')) throw cause
          process.exitCode = 1
          return `refused: ${cause.detail}`
        },
      )
      results.push({ id, outcome })
      if (!json) print(`${formatTitle({ ...workflow, id })}  ${escapeText(outcome)}`)
    }
  })
  if (json) return printJson({ ...workflow, dryRun: !yes, count: runs.length, results })
  if (runs.length === 0) print('no runs match')
  else if (!yes)
    print(`Nothing was changed. Pass --yes to ${action} ${plural(runs.length, 'run')}.`)
}

/** Abandons a run, and prints the steps whose effects are left to the operator. */
export async function runAbandon(
  given: string,
  operands: Operands,
  options: SelectionOptions,
): Promise<void> {
  const [run, steps] = await runOnOne(
    'workflows.abandon',
    { given, ...operands },
    options,
    authorOf(options),
  )
  if (options.json) return printJson({ ...run, steps })
  print(`${formatTitle(run)}  abandoned`)
  if (steps.length > 0)
    print(
      `These steps may have had an effect, and were not undone: ${escapeText(steps.join(', '))}`,
    )
}

/** Replays the unfinished runs with the code in `folder`. Exits with 1 if it would park one. */
export async function runCheck(folder: string, options: SelectionOptions): Promise<void> {
  const checks = await runOnEachService(await loadSystem(folder), 'workflows.check')
  const sum = (field: 'checked' | 'unfitCount' | 'parkedCount'): number =>
    checks.reduce((total, { result }) => total + result[field], 0)
  const [checked, unfitCount, parkedCount] = [sum('checked'), sum('unfitCount'), sum('parkedCount')]
  const unfit = checks.flatMap(({ service, result }) =>
    result.unfit.map((each) => Object.assign({ service: service.name }, each)),
  )
  const uncheckedSteps = checks.flatMap(({ result }) => result.uncheckedSteps)
  const otherWorkflows = checks.flatMap(({ result }) => result.otherWorkflows)
  if (unfitCount > 0) process.exitCode = 1
  if (options.json)
    return printJson({ checked, unfitCount, parkedCount, unfit, uncheckedSteps, otherWorkflows })
  for (const each of unfit)
    print(
      `${formatTitle(each)}${each.isParked ? '  already parked' : ''}\n    ${escapeText(each.problem)}`,
    )
  const total = unfitCount + parkedCount
  const verdict = total === 0 ? 'can continue all' : `cannot continue ${total}`
  print(`Checked ${plural(checked, 'run')}. This code ${verdict} of them.`)
  if (parkedCount > 0)
    print(`Already parked, which does not fail the check: ${plural(parkedCount, 'run')}.`)
  if (uncheckedSteps.length > 0) print(`${describeUncheckedSteps(uncheckedSteps)}.`)
  if (otherWorkflows.length > 0)
    print(
      `Not checked: ${escapeText(otherWorkflows.join(', '))}, which another live worker declares. ` +
        'If this code replaces that worker, those runs will have none.',
    )
}

/** Runs an operation on one run, after printing the overrides of its workflow. */
async function runOnOne<Name extends keyof OperationResults>(
  operation: Name,
  { given, folder, id: givenId }: Operands & { readonly given: string },
  { json, tenant }: SelectionOptions,
  parameters: object,
): Promise<readonly [{ service: string; name: string; id: string }, OperationResults[Name]]> {
  const system = await loadSystem(folder)
  const { service, name } = await findQueue(system, 'workflow', given)
  const id = tenant === undefined ? givenId : qualifyId(tenant, givenId)
  if (!json) await printOverridesOf(system, 'workflow', { service, name })
  const result = await runOnService(system, service, operation, { name, id, ...parameters })
  return [{ service: service.name, name, id }, result]
}
