/**
 * The `holdfast projections` commands, which show, retry, rebuild and forget projections.
 */
import { escapeText } from '../../../core/base/errors/escape.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { projectionLabel } from '../declarations/projection.ts'
import type { ProjectionStatus } from '../declarations/projection-status.ts'
import type { System } from '../../../services/model/system.ts'
import { assertUndeclared } from '../projections/admin-operations.ts'
import { formatDuration, plural } from '../../../cli/format.ts'
import { authorOf, type AuthorOptions } from '../../../cli/operations/author.ts'
import { runOnEachService } from '../../../cli/operations/connect.ts'
import { paint, print, printJson } from '../../../cli/output.ts'
import { selectService } from '../../../cli/project/databases.ts'
import { loadSystem } from '../../../cli/project/load-system.ts'

interface Options extends AuthorOptions {
  readonly json?: boolean
  readonly service?: string
  readonly yes?: boolean
}

type Listed = ProjectionStatus & { readonly service: string }

/** Prints every version. Exits with 1 if one is failing. */
export async function runStatus(folder: string, options: Options): Promise<void> {
  const projections = await listAll(await loadSystem(folder), options)
  if (projections.some(({ status }) => status === 'failing')) process.exitCode = 1
  if (options.json) return printJson({ projections })
  for (const each of projections) printStatus(each)
  if (projections.length === 0) print('no projections')
}

/** Ends the backoff of a failing version. */
export async function runRetry(given: string, folder: string, options: Options): Promise<void> {
  const system = await loadSystem(folder)
  const found = await findVersion(system, given, options)
  const isChanged = await change(system, 'retry', found, options)
  const message = isChanged ? `is due now. ${SEE_STATUS}` : 'is not failing. Nothing was changed.'
  report(found, { isChanged, message }, options)
}

/** Clears a version so that it is built again. Without `--yes`, only says what would happen. */
export async function runRebuild(given: string, folder: string, options: Options): Promise<void> {
  const system = await loadSystem(folder)
  const found = await findVersion(system, given, options)
  if (options.yes === true) {
    await change(system, 'rebuild', found, options)
    const message = `was cleared, and running instances now build it again. ${SEE_STATUS}`
    return report(found, { isChanged: true, message }, options)
  }
  const warning = found.isServing
    ? ' Handlers read it now. Unless another version is live, they fail until the rebuild ends. To avoid that, declare a new version instead.'
    : ''
  const message = `would be cleared and built again.${warning} To continue, add --yes.`
  return report(found, { isChanged: false, message }, options)
}

/** Deletes the rows and the checkpoint of a version that is no longer declared. */
export async function runForget(given: string, folder: string, options: Options): Promise<void> {
  const system = await loadSystem(folder)
  const found = await findVersion(system, given, options)
  assertUndeclared(found)
  const isChanged = options.yes === true
  if (isChanged) await change(system, 'forget', found, options)
  const message = isChanged
    ? 'was forgotten. A migration can now drop its tables.'
    : 'would lose its rows and its checkpoint. To continue, add --yes.'
  report(found, { isChanged, message }, options)
}

const SEE_STATUS = 'To follow it, run: holdfast projections status'

async function listAll(system: System, options: Options): Promise<readonly Listed[]> {
  const found = await runOnEachService(
    system,
    'projections.list',
    {},
    selectService(system, options.service),
  )
  return found.flatMap(({ service, result }) =>
    result.map((each) => Object.assign({ service: service.name }, each)),
  )
}

async function findVersion(system: System, given: string, options: Options): Promise<Listed> {
  const all = await listAll(system, options)
  const matches = all.filter((each) => given === each.name || given === projectionLabel(each))
  if (matches[0] !== undefined && matches.length === 1) return matches[0]
  const list = (found: readonly Listed[]): string =>
    found.map((each) => `${projectionLabel(each)} --service ${each.service}`).join(', ') || 'none'
  throw new HoldfastError('HF_USAGE', {
    detail:
      matches.length === 0
        ? `unknown projection '${given}'. Projections: ${list(all)}`
        : `'${given}' matches several versions. Use one of: ${list(matches)}`,
  })
}

async function change(
  system: System,
  action: 'retry' | 'rebuild' | 'forget',
  { service, name, version }: Listed,
  options: Options,
): Promise<boolean> {
  const parameters = { name, version, ...authorOf(options) }
  const found = await runOnEachService(
    system,
    `projections.${action}`,
    parameters,
    selectService(system, service),
  )
  return found.some(({ result }) => result)
}

function report(
  found: Listed,
  { isChanged, message }: { readonly isChanged: boolean; readonly message: string },
  { json }: Options,
): void {
  const { service, name, version } = found
  if (json) printJson({ service, name, version, isChanged })
  else print(`${title(found)}  ${message}`)
}

function title(listed: Listed): string {
  return paint('cyan', escapeText(`${listed.service} ${projectionLabel(listed)}`))
}

function printStatus(listed: Listed): void {
  const { mode, status, isServing, progress, pending, lagMs, attempts, lastError } = listed
  const state = status === 'failing' ? paint('red', status) : status
  const built = progress < 1 && status !== 'new' ? ` ${Math.floor(100 * progress)}%` : ''
  const atLeast = pending >= 10_000 ? 'at least ' : ''
  const backlog =
    pending === 0 ? '' : `  ${atLeast}${plural(pending, 'event')} behind (${formatDuration(lagMs)})`
  print(`${title(listed)}  ${mode}  ${state}${built}${isServing ? ', serving' : ''}${backlog}`)
  if (listed.parkedStreams > 0) print(`    ${plural(listed.parkedStreams, 'stream')} parked`)
  if (lastError !== null) print(`    ${plural(attempts, 'attempt')}: ${escapeText(lastError)}`)
  const advice = ADVICE[status]
  if (advice !== undefined) print(`    ${advice.replace('NAME', projectionLabel(listed))}`)
}

const ADVICE: Partial<Record<ProjectionStatus['status'], string>> = {
  new: 'No instance has started with this version yet.',
  clearing: 'If no rebuild command is running, run: holdfast projections rebuild NAME --yes',
  failing: 'Deploy a fix, or remove the cause and run: holdfast projections retry NAME',
  undeclared:
    'Erasures do not reach it. When no release needs it, run: holdfast projections forget NAME',
}
