/**
 * The `holdfast sagas` commands, which inspect and control sagas.
 */
import { escapeText, HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import type { Service, System } from '../../model/index.ts'
import type { OperationResults } from '../../features/index.ts'
import type { AssumedOutcome, SagaFilter } from '../../features/sagas/index.ts'
import { formatControl, formatDetails, formatSummary, formatTitle } from './format-saga.ts'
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
  readonly status: NonNullable<SagaFilter['status']> | 'all'
  readonly name?: string
  readonly key?: string
  readonly limit: number
  readonly after?: string
}

type ChangeOptions = OutputOptions & AuthorOptions

/** A saga name and the service whose database holds it. */
interface SagaName {
  readonly service: string
  readonly name: string
}

/** Prints sagas and the operator's settings. Exits with 1 if a listed saga is stuck. */
export async function runList(folder: string, options: ListOptions): Promise<void> {
  const { status, key, tenant, error, limit, after } = options
  if (after !== undefined && options.name === undefined) throw usage('--after needs --name')
  const system = await loadSystem(folder)
  const only = options.name === undefined ? undefined : await findSaga(system, options.name)
  const filter = {
    name: only?.name,
    status: status === 'all' ? undefined : status,
    key,
    tenant,
    error,
    afterId: after,
    limit: limit + 1,
  }
  const found = await runOnEachService(system, 'sagas.search', filter, { only: only?.service })
  const pages = found.map(({ service: { name: service }, result }) => ({
    sagas: result.sagas.map((each) => Object.assign({ service }, each)),
    controls: result.controls.map((each) => Object.assign({ service }, each)),
  }))
  const sagas = pages.flatMap((page) => page.sagas.slice(0, limit))
  const hasMore = pages.some((page) => page.sagas.length > limit)
  const controls = pages
    .flatMap((page) => page.controls)
    .filter(({ name }) => only === undefined || name === only.name)
    .filter(({ isPaused, maxConcurrency }) => isPaused || maxConcurrency !== null)
  if (sagas.some(({ stuckReason }) => stuckReason !== null)) process.exitCode = 1
  if (options.json) return printJson({ sagas, hasMore, controls })
  await printOverridesOf(system, 'saga', only)
  for (const each of controls) print(formatControl(each))
  for (const each of sagas) print(formatSummary(each))
  if (sagas.length === 0) print(status === 'all' ? 'no sagas' : `no ${status} sagas`)
  if (hasMore) print('There are more. Increase --limit, or use --name with --after <id>.')
}

/** Prints one saga. */
export async function runShow(
  given: string,
  id: string,
  folder: string,
  options: OutputOptions,
): Promise<void> {
  const [{ service }, details] = await runOnSaga({ folder, given }, options, 'sagas.show', {
    id,
    withInputs: true,
  })
  const saga = { service, ...details }
  if (options.json) return printJson({ saga })
  print(formatDetails(saga))
}

/** Retries the failing steps of a saga, or records the outcome that the operator has established. */
export async function runRetry(
  given: string,
  operands: readonly string[],
  options: SelectionOptions & { readonly assume?: AssumedOutcome },
): Promise<void> {
  const { assume } = options
  const { id, folder } = readSelection('saga', operands, options)
  if (id === undefined && assume !== undefined) throw usage('--assume needs the ID of one saga')
  if (id === undefined) return changeAll('retry', given, folder, options)
  const [saga, failing] = await runOnSaga({ folder, given }, options, 'sagas.retry', {
    id,
    assume,
    ...authorOf(options),
  })
  const steps = failing.map(({ path }) => path)
  const compensations = failing.filter((each) => each.isCompensation).map(({ path }) => path)
  if (options.json) return printJson({ ...saga, id, steps, compensations, assumed: assume ?? null })
  const subjects = failing.map(({ path, isCompensation }) =>
    isCompensation ? `the compensation of ${path}` : path,
  )
  const subject = escapeText(subjects.join(', ')) || 'the saga'
  const change = assume === undefined ? 'is due now' : `is recorded as ${assume}`
  print(`${formatTitle({ ...saga, id })}  ${subject} ${change}`)
  if (failing.length === 0) print('It becomes stuck again unless the cause has been removed.')
}

const CANCEL_OUTCOMES: Readonly<Record<OperationResults['sagas.cancel'], string>> = {
  canceled: 'canceled',
  pending: 'its pivot is in progress. It is compensated only if the pivot fails.',
  blocked:
    'the cancellation is recorded, but has no effect while the saga cannot run. `holdfast sagas show` says why.',
  compensating: 'is already being compensated',
  compensated: 'has already been compensated. Nothing was changed.',
}

/** Cancels a saga. */
export async function runCancel(
  given: string,
  operands: readonly string[],
  options: SelectionOptions,
): Promise<void> {
  const { id, folder } = readSelection('saga', operands, options)
  if (id === undefined) return changeAll('cancel', given, folder, options)
  const [saga, result] = await runOnSaga({ folder, given }, options, 'sagas.cancel', {
    id,
    ...authorOf(options),
  })
  if (options.json) return printJson({ ...saga, id, result })
  print(`${formatTitle({ ...saga, id })}  ${CANCEL_OUTCOMES[result]}`)
}

/** Changes the sagas that match one by one, so each has its own checks, fence and history. */
async function changeAll(
  action: 'retry' | 'cancel',
  given: string,
  folder: string,
  options: SelectionOptions,
): Promise<void> {
  const { status = 'unfinished', tenant, yes = false, json } = options
  // Every error contains the empty text, and only a saga with an error can be retried.
  const error = options.error ?? (action === 'retry' ? '' : undefined)
  const system = await loadSystem(folder)
  const { service, name } = await findSaga(system, given)
  if (!json) await printOverridesOf(system, 'saga', { service, name })
  const filter = { name, status, tenant, error, limit: COUNT_MAX + 1 }
  const { sagas } = await runOnService(system, service, 'sagas.search', filter)
  if (sagas.length > COUNT_MAX) throw usage(`over ${COUNT_MAX} sagas match. Narrow the filter`)
  const saga = { service: service.name, name }
  const results: { id: string; outcome: string }[] = []
  await withOperations(system, service, async (run) => {
    for (const { id } of yes ? sagas : []) {
      const outcome = await run(`sagas.${action}`, { name, id, ...authorOf(options) }).then(
        (result) => (typeof result === 'string' ? CANCEL_OUTCOMES[result] : 'retried'),
        (cause: unknown) => {
          if (!isHoldfastError(cause, 'HF_USAGE')) throw cause
          process.exitCode = 1
          return `refused: ${cause.detail}`
        },
      )
      results.push({ id, outcome })
      if (!json) print(`${formatTitle({ ...saga, id })}  ${escapeText(outcome)}`)
    }
  })
  if (json) return printJson({ ...saga, dryRun: !yes, count: sagas.length, results })
  if (sagas.length === 0) print('no sagas match')
  else if (!yes)
    print(`Nothing was changed. Pass --yes to ${action} ${plural(sagas.length, 'saga')}.`)
}

/** Abandons a saga, and prints the steps whose effects are left to the operator. */
export async function runAbandon(
  given: string,
  id: string,
  folder: string,
  options: ChangeOptions,
): Promise<void> {
  const [saga, steps] = await runOnSaga({ folder, given }, options, 'sagas.abandon', {
    id,
    ...authorOf(options),
  })
  if (options.json) return printJson({ ...saga, id, steps })
  print(`${formatTitle({ ...saga, id })}  abandoned`)
  if (steps.length > 0)
    print(
      `These steps may have had an effect, and were not undone: ${escapeText(steps.join(', '))}`,
    )
}

/** Pauses or resumes sagas. `operands` is the ID, unless `all` is set, and optionally the folder. */
export async function runSetPaused(
  isPaused: boolean,
  given: string,
  operands: readonly string[],
  options: ChangeOptions & { readonly all?: boolean; readonly concurrency?: number },
): Promise<void> {
  const { all = false, concurrency } = options
  const { id, folder } = readSelection('saga', operands, options)
  const parameters = { id, all, ...authorOf(options) }
  const [saga, result] = isPaused
    ? await runOnSaga({ folder, given }, options, 'sagas.pause', parameters)
    : await runOnSaga({ folder, given }, options, 'sagas.resume', { ...parameters, concurrency })
  const control = { ...saga, isPaused, maxConcurrency: concurrency ?? null }
  if (options.json) return printJson({ ...control, id: id ?? null })
  if (id === undefined) return print(formatControl(control))
  const note = !isPaused && result.isPaused ? ', but all sagas with this name are paused' : ''
  print(`${formatTitle({ ...saga, id })}  ${isPaused ? 'paused' : 'resumed'}${note}`)
}

/** Runs an operation on the service that has the saga name `given`, after printing the saga's overrides. */
async function runOnSaga<Name extends keyof OperationResults>(
  { folder, given }: { readonly folder: string; readonly given: string },
  { json }: OutputOptions,
  operation: Name,
  parameters: object,
): Promise<readonly [SagaName, OperationResults[Name]]> {
  const system = await loadSystem(folder)
  const { service, name } = await findSaga(system, given)
  if (!json) await printOverridesOf(system, 'saga', { service, name })
  const result = await runOnService(system, service, operation, { name, ...parameters })
  return [{ service: service.name, name }, result]
}

/** Finds a saga name among those that this release or an earlier one declares. */
async function findSaga(
  system: System,
  given: string,
): Promise<{ readonly service: Service; readonly name: string }> {
  const isGiven = (service: Service, name: string): boolean =>
    given === name || given === `${service.name}:${name}`
  // If the service is evident, the databases of the others need not be reachable.
  const [only, ...others] = system.services.filter(
    (service) =>
      given.startsWith(`${service.name}:`) || service.sagas.some(({ name }) => name === given),
  )
  const found = await runOnEachService(system, 'sagas.names', {}, others.length > 0 ? {} : { only })
  const known = found.flatMap(({ service, result }) => result.map((name) => ({ service, name })))
  const matches = known.filter(({ service, name }) => isGiven(service, name))
  if (matches[0] !== undefined && matches.length === 1) return matches[0]
  const names = (matches.length === 0 ? known : matches)
    .map(({ service, name }) => `${service.name}:${name}`)
    .join(', ')
  throw usage(
    matches.length === 0
      ? `unknown saga '${escapeText(given)}'. Known sagas: ${names || 'none'}`
      : `several services have a saga '${given}'. Use one of: ${names}`,
  )
}

function usage(detail: string): HoldfastError {
  return new HoldfastError('HF_USAGE', { detail })
}
