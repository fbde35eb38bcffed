/**
 * The `holdfast workflows` commands, which inspect and control workflows.
 */
import { escapeText, HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import type { Service, System } from '../../model/index.ts'
import type { OperationResults } from '../../features/index.ts'
import type { AssumedOutcome, WorkflowFilter } from '../../features/workflows/index.ts'
import { formatControl, formatDetails, formatSummary, formatTitle } from './format-workflow.ts'
import { COUNT_MAX } from '../arguments.ts'
import { plural } from '../format.ts'
import { authorOf, type AuthorOptions } from '../operations/author.ts'
import { runOnEachService, runOnService, withOperations } from '../operations/connect.ts'
import {
  type FilterOptions,
  readSelection,
  type SelectionOptions,
} from '../operations/selection.ts'
import { print, printJson } from '../output.ts'
import { printOverridesOf } from '../overrides/overrides.ts'
import { loadSystem } from '../project/load-system.ts'

interface OutputOptions {
  readonly json?: boolean
}

interface ListOptions extends OutputOptions, FilterOptions {
  readonly status: NonNullable<WorkflowFilter['status']> | 'all'
  readonly name?: string
  readonly key?: string
  readonly limit: number
  readonly after?: string
}

type ChangeOptions = OutputOptions & AuthorOptions

/** A workflow name and the service whose database holds it. */
interface WorkflowName {
  readonly service: string
  readonly name: string
}

/** Prints workflows and the operator's settings. Exits with 1 if a listed workflow is stuck. */
export async function runList(folder: string, options: ListOptions): Promise<void> {
  const { status, key, tenant, error, limit, after } = options
  if (after !== undefined && options.name === undefined) throw usage('--after needs --name')
  const system = await loadSystem(folder)
  const only = options.name === undefined ? undefined : await findWorkflow(system, options.name)
  const filter = {
    name: only?.name,
    status: status === 'all' ? undefined : status,
    key,
    tenant,
    error,
    afterId: after,
    limit: limit + 1,
  }
  const found = await runOnEachService(system, 'workflows.search', filter, { only: only?.service })
  const pages = found.map(({ service: { name: service }, result }) => ({
    workflows: result.workflows.map((each) => Object.assign({ service }, each)),
    controls: result.controls.map((each) => Object.assign({ service }, each)),
  }))
  const workflows = pages.flatMap((page) => page.workflows.slice(0, limit))
  const hasMore = pages.some((page) => page.workflows.length > limit)
  const controls = pages
    .flatMap((page) => page.controls)
    .filter(({ name }) => only === undefined || name === only.name)
    .filter(({ isPaused, maxConcurrency }) => isPaused || maxConcurrency !== null)
  if (workflows.some(({ stuckReason }) => stuckReason !== null)) process.exitCode = 1
  if (options.json) return printJson({ workflows, hasMore, controls })
  await printOverridesOf(system, 'workflow', only)
  for (const each of controls) print(formatControl(each))
  for (const each of workflows) print(formatSummary(each))
  if (workflows.length === 0) print(status === 'all' ? 'no workflows' : `no ${status} workflows`)
  if (hasMore) print('There are more. Increase --limit, or use --name with --after <id>.')
}

/** Prints one workflow. */
export async function runShow(
  given: string,
  id: string,
  folder: string,
  options: OutputOptions,
): Promise<void> {
  const [{ service }, details] = await runOnWorkflow({ folder, given }, options, 'workflows.show', {
    id,
    withInputs: true,
  })
  const workflow = { service, ...details }
  if (options.json) return printJson({ workflow })
  print(formatDetails(workflow))
}

/** Retries the failing steps of a workflow, or records the outcome that the operator has established. */
export async function runRetry(
  given: string,
  operands: readonly string[],
  options: SelectionOptions & { readonly assume?: AssumedOutcome },
): Promise<void> {
  const { assume } = options
  const { id, folder } = readSelection('workflow', operands, options)
  if (id === undefined && assume !== undefined) throw usage('--assume needs the ID of one workflow')
  if (id === undefined) return changeAll('retry', given, folder, options)
  const [workflow, failing] = await runOnWorkflow({ folder, given }, options, 'workflows.retry', {
    id,
    assume,
    ...authorOf(options),
  })
  const steps = failing.map(({ path }) => path)
  const compensations = failing.filter((each) => each.isCompensation).map(({ path }) => path)
  if (options.json)
    return printJson({ ...workflow, id, steps, compensations, assumed: assume ?? null })
  const subjects = failing.map(({ path, isCompensation }) =>
    isCompensation ? `the compensation of ${path}` : path,
  )
  const subject = escapeText(subjects.join(', ')) || 'the workflow'
  const change = assume === undefined ? 'is due now' : `is recorded as ${assume}`
  print(`${formatTitle({ ...workflow, id })}  ${subject} ${change}`)
  if (failing.length === 0) print('It becomes stuck again unless the cause has been removed.')
}

const CANCEL_OUTCOMES: Readonly<Record<OperationResults['workflows.cancel'], string>> = {
  canceled: 'canceled',
  pending: 'its pivot is in progress. It is compensated only if the pivot fails.',
  blocked:
    'the cancellation is recorded, but has no effect while the workflow cannot run. `holdfast workflows show` says why.',
  compensating: 'is already being compensated',
  compensated: 'has already been compensated. Nothing was changed.',
}

/** Cancels a workflow. */
export async function runCancel(
  given: string,
  operands: readonly string[],
  options: SelectionOptions,
): Promise<void> {
  const { id, folder } = readSelection('workflow', operands, options)
  if (id === undefined) return changeAll('cancel', given, folder, options)
  const [workflow, result] = await runOnWorkflow({ folder, given }, options, 'workflows.cancel', {
    id,
    ...authorOf(options),
  })
  if (options.json) return printJson({ ...workflow, id, result })
  print(`${formatTitle({ ...workflow, id })}  ${CANCEL_OUTCOMES[result]}`)
}

/** Changes the workflows that match one by one, so each has its own checks, fence and history. */
async function changeAll(
  action: 'retry' | 'cancel',
  given: string,
  folder: string,
  options: SelectionOptions,
): Promise<void> {
  const { status = 'unfinished', tenant, yes = false, json } = options
  // Every error contains the empty text, and only a workflow with an error can be retried.
  const error = options.error ?? (action === 'retry' ? '' : undefined)
  const system = await loadSystem(folder)
  const { service, name } = await findWorkflow(system, given)
  if (!json) await printOverridesOf(system, 'workflow', { service, name })
  const filter = { name, status, tenant, error, limit: COUNT_MAX + 1 }
  const { workflows } = await runOnService(system, service, 'workflows.search', filter)
  if (workflows.length > COUNT_MAX)
    throw usage(`over ${COUNT_MAX} workflows match. Narrow the filter`)
  const workflow = { service: service.name, name }
  const results: { id: string; outcome: string }[] = []
  await withOperations(system, service, async (run) => {
    for (const { id } of yes ? workflows : []) {
      const outcome = await run(`workflows.${action}`, { name, id, ...authorOf(options) }).then(
        (result) => (typeof result === 'string' ? CANCEL_OUTCOMES[result] : 'retried'),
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
  if (json) return printJson({ ...workflow, dryRun: !yes, count: workflows.length, results })
  if (workflows.length === 0) print('no workflows match')
  else if (!yes)
    print(`Nothing was changed. Pass --yes to ${action} ${plural(workflows.length, 'workflow')}.`)
}

/** Abandons a workflow, and prints the steps whose effects are left to the operator. */
export async function runAbandon(
  given: string,
  id: string,
  folder: string,
  options: ChangeOptions,
): Promise<void> {
  const [workflow, steps] = await runOnWorkflow({ folder, given }, options, 'workflows.abandon', {
    id,
    ...authorOf(options),
  })
  if (options.json) return printJson({ ...workflow, id, steps })
  print(`${formatTitle({ ...workflow, id })}  abandoned`)
  if (steps.length > 0)
    print(
      `These steps may have had an effect, and were not undone: ${escapeText(steps.join(', '))}`,
    )
}

/** Pauses or resumes workflows. `operands` is the ID, unless `all` is set, and optionally the folder. */
export async function runSetPaused(
  isPaused: boolean,
  given: string,
  operands: readonly string[],
  options: ChangeOptions & { readonly all?: boolean; readonly concurrency?: number },
): Promise<void> {
  const { all = false, concurrency } = options
  const { id, folder } = readSelection('workflow', operands, options)
  const parameters = { id, all, ...authorOf(options) }
  const [workflow, result] = isPaused
    ? await runOnWorkflow({ folder, given }, options, 'workflows.pause', parameters)
    : await runOnWorkflow({ folder, given }, options, 'workflows.resume', {
        ...parameters,
        concurrency,
      })
  const control = { ...workflow, isPaused, maxConcurrency: concurrency ?? null }
  if (options.json) return printJson({ ...control, id: id ?? null })
  if (id === undefined) return print(formatControl(control))
  const note = !isPaused && result.isPaused ? ', but all workflows with this name are paused' : ''
  print(`${formatTitle({ ...workflow, id })}  ${isPaused ? 'paused' : 'resumed'}${note}`)
}

/** Runs an operation on the service that has the workflow name `given`, after printing the workflow's overrides. */
async function runOnWorkflow<Name extends keyof OperationResults>(
  { folder, given }: { readonly folder: string; readonly given: string },
  { json }: OutputOptions,
  operation: Name,
  parameters: object,
): Promise<readonly [WorkflowName, OperationResults[Name]]> {
  const system = await loadSystem(folder)
  const { service, name } = await findWorkflow(system, given)
  if (!json) await printOverridesOf(system, 'workflow', { service, name })
  const result = await runOnService(system, service, operation, { name, ...parameters })
  return [{ service: service.name, name }, result]
}

/** Finds a workflow name among those that this release or an earlier one declares. */
async function findWorkflow(
  system: System,
  given: string,
): Promise<{ readonly service: Service; readonly name: string }> {
  const isGiven = (service: Service, name: string): boolean =>
    given === name || given === `${service.name}:${name}`
  // If the service is evident, the databases of the others need not be reachable.
  const [only, ...others] = system.services.filter(
    (service) =>
      given.startsWith(`${service.name}:`) || service.workflows.some(({ name }) => name === given),
  )
  const found = await runOnEachService(
    system,
    'workflows.names',
    {},
    others.length > 0 ? {} : { only },
  )
  const known = found.flatMap(({ service, result }) => result.map((name) => ({ service, name })))
  const matches = known.filter(({ service, name }) => isGiven(service, name))
  if (matches[0] !== undefined && matches.length === 1) return matches[0]
  const names = (matches.length === 0 ? known : matches)
    .map(({ service, name }) => `${service.name}:${name}`)
    .join(', ')
  throw usage(
    matches.length === 0
      ? `unknown workflow '${escapeText(given)}'. Known workflows: ${names || 'none'}`
      : `several services have a workflow '${given}'. Use one of: ${names}`,
  )
}

function usage(detail: string): HoldfastError {
  return new HoldfastError('HF_USAGE', { detail })
}
