/**
 * The `holdfast workflows` commands that inspect runs.
 */
import { usageError } from '../../core/base/errors/error.ts'
import { qualifyId } from '../../core/runtime/tenant-id.ts'
import type { Service } from '../../services/model/service.ts'
import type { System } from '../../services/model/system.ts'
import { plural } from '../format.ts'
import { runOnEachService, runOnService } from '../operations/connect.ts'
import { findQueue } from '../operations/find-queue.ts'
import type { SelectionOptions } from '../operations/selection.ts'
import { print, printJson } from '../output.ts'
import { printOverridesOf } from '../overrides/overrides.ts'
import { loadSystem } from '../project/load-system.ts'
import { loadOrReadSystem } from '../project/read-system.ts'
import { formatDetails, formatSummary, formatUnfitRuns } from './format-workflow.ts'

interface ListOptions extends SelectionOptions {
  readonly status: string
  readonly name?: string
  readonly limit: number
  readonly after?: string
}

interface Operands {
  readonly id: string
  readonly folder: string
}

/** Prints runs. Exits with 1 if a listed run is parked. */
export async function runList(folder: string, options: ListOptions): Promise<void> {
  const { status, tenant, error, limit, after } = options
  const system = await loadOrReadSystem(folder)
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
  if (runs.some((run) => run.status === 'parked')) process.exitCode = 1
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
  const { cursor } = await runOnService(system, service, 'workflows.show', { name, id })
  return { after: cursor }
}

/** Prints one run. */
export async function runShow(
  given: string,
  operands: Operands,
  options: SelectionOptions & { readonly before?: string },
): Promise<void> {
  const system = await loadOrReadSystem(operands.folder)
  const { service, name } = await findQueue(system, 'workflow', given)
  const id = options.tenant === undefined ? operands.id : qualifyId(options.tenant, operands.id)
  if (!options.json) await printOverridesOf(system, 'workflow', { service, name })
  const { before } = options
  const details = await runOnService(system, service, 'workflows.show', { name, id, before })
  const run = { service: service.name, ...details }
  if (options.json) return printJson({ run })
  print(formatDetails(run))
}

/** Replays the unfinished runs with the code in `folder`. Exits with 1 if it would park one. */
export async function runCheck(
  folder: string,
  options: SelectionOptions & { readonly other?: readonly string[] },
): Promise<void> {
  const { other } = options
  const checks = await runOnEachService(await loadSystem(folder), 'workflows.check', { other })
  const sum = (field: 'checked' | 'unfitCount' | 'parkedCount'): number =>
    checks.reduce((total, { result }) => total + result[field], 0)
  const [checked, unfitCount, parkedCount] = [sum('checked'), sum('unfitCount'), sum('parkedCount')]
  const unfit = checks.flatMap(({ service, result }) =>
    result.unfit.map((each) => Object.assign({ service: service.name }, each)),
  )
  if (unfitCount > 0) process.exitCode = 1
  if (options.json) return printJson({ checked, unfitCount, parkedCount, unfit })
  for (const paragraph of formatUnfitRuns(unfit)) print(paragraph)
  const total = unfitCount + parkedCount
  if (total > unfit.length) print(`Not listed: ${plural(total - unfit.length, 'more run')}.`)
  const verdict = total === 0 ? 'can continue all' : `cannot continue ${total}`
  print(`Checked ${plural(checked, 'run')}. This code ${verdict} of them.`)
  if (parkedCount > 0)
    print(`Already parked, which does not fail the check: ${plural(parkedCount, 'run')}.`)
}
