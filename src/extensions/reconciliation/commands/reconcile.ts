/**
 * The `holdfast reconcile` commands, which show drift and request a comparison.
 */
import { escapeText } from '../../../core/base/errors/escape.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { DIFFERENCES_MAX, isDriftLimit } from '../declarations/reconciliation.ts'
import type { ReconciliationStatus } from '../declarations/reconciliation-status.ts'
import type { Service } from '../../../services/model/service.ts'
import type { System } from '../../../services/model/system.ts'
import type { StoredDifference } from '../store.ts'
import { plural } from '../../../cli/format.ts'
import { authorOf, type AuthorOptions } from '../../../cli/operations/author.ts'
import { runOnEachService, runOnService } from '../../../cli/operations/connect.ts'
import { paint, print, printJson } from '../../../cli/output.ts'
import { loadSystem } from '../../../cli/project/load-system.ts'

interface OutputOptions {
  readonly json?: boolean
}

interface RunOptions extends OutputOptions, AuthorOptions {
  readonly dryRun?: boolean
  readonly retry?: boolean
  readonly maxDrift?: string
}

/** The differences that are printed without `--json`. */
const PRINTED_MAX = 50

/** Prints every reconciliation. Exits with 1 if one has unrepaired drift, has stopped or failed. */
export async function runList(folder: string, options: OutputOptions): Promise<void> {
  const found = await runOnEachService(await loadSystem(folder), 'reconciliations.list')
  const reconciliations = found.flatMap(({ service, result }) =>
    result.map((status) => Object.assign({ service: service.name }, status)),
  )
  if (reconciliations.some(needsAttention)) process.exitCode = 1
  if (options.json) return printJson({ reconciliations })
  for (const each of reconciliations) printStatus(each.service, each)
  if (reconciliations.length === 0) print('no reconciliations')
}

/** Prints the differences that the latest comparison found. */
export async function runShow(
  given: string,
  folder: string,
  options: OutputOptions,
): Promise<void> {
  const system = await loadSystem(folder)
  const { service, name } = findReconciliation(system, given)
  const differences = await runOnService(system, service, 'reconciliations.differences', {
    name,
    limit: DIFFERENCES_MAX,
  })
  if (options.json) return printJson({ differences })
  for (const each of differences.slice(0, PRINTED_MAX)) printDifference(each)
  if (differences.some(({ state }) => state === 'refused' || state === 'ineffective'))
    print(`To call their repairs again, run: holdfast reconcile run ${given} --retry`)
  if (differences.length === 0) print('no differences')
  if (differences.length > PRINTED_MAX)
    print(`and ${differences.length - PRINTED_MAX} more. To see all of them, add --json.`)
}

/** Requests one comparison, which a running instance starts within 10 seconds. */
export async function runRequest(
  given: string,
  folder: string,
  options: RunOptions,
): Promise<void> {
  const maxDrift = options.maxDrift === undefined ? undefined : Number(options.maxDrift)
  if (maxDrift !== undefined && !isDriftLimit(maxDrift)) {
    throw new HoldfastError('HF_USAGE', {
      detail: `--max-drift must be a number of records from 1 to ${DIFFERENCES_MAX}`,
    })
  }
  const system = await loadSystem(folder)
  const { service, name } = findReconciliation(system, given)
  const request = {
    name,
    dryRun: options.dryRun,
    retry: options.retry,
    maxDrift,
    ...authorOf(options),
  }
  const requested = await runOnService(system, service, 'reconciliations.compare', request)
  if (options.json) return printJson({ requested })
  print('The next running instance compares now. To see the result, run: holdfast reconcile list')
  if (options.dryRun === true)
    print('The regular comparisons still repair. To prevent that, declare `dryRun: true`.')
}

function findReconciliation(
  system: System,
  given: string,
): { readonly service: Service; readonly name: string } {
  const all = system.services.flatMap((service) =>
    service.leaders
      .flatMap(({ reconciliation }) => reconciliation?.name ?? [])
      .map((name) => ({ service, name, id: `${service.name}.${name}` })),
  )
  const [match, ...others] = all.filter(({ name, id }) => given === name || given === id)
  if (match === undefined || others.length > 0) {
    const problem = match === undefined ? 'unknown reconciliation' : 'several services have'
    throw new HoldfastError('HF_USAGE', {
      detail: `${problem} '${given}'. Declared reconciliations: ${all.map(({ id }) => id).join(', ') || 'none'}`,
    })
  }
  return match
}

function needsAttention({ outcome, unrepaired }: ReconciliationStatus): boolean {
  return outcome === 'stopped' || outcome === 'failed' || unrepaired > 0
}

function printStatus(service: string, status: ReconciliationStatus): void {
  const { name, outcome, detail, finishedAt, records, suspected, repaired, unrepaired } = status
  const state = outcome === null ? 'has not run yet' : `${outcome} at ${finishedAt}`
  const title = paint('cyan', `${service}.${name}`)
  print(`${title}  ${needsAttention(status) ? paint('red', state) : state}`)
  if (outcome !== null) {
    print(
      `    ${plural(records, 'record')}: ${unrepaired} unrepaired, ${repaired} repaired, ${suspected} possibly in flight`,
    )
  }
  if (detail !== null) print(`    ${escapeText(detail)}`)
  if (unrepaired > 0) print(`    To see why, run: holdfast reconcile show ${service}.${name}`)
  if (status.isRequested) print('    A requested comparison has not finished yet.')
}

function printDifference({ key, expected, actual, state, detail }: StoredDifference): void {
  const reason = detail === null ? '' : ` (${escapeText(detail)})`
  print(`${paint('cyan', escapeText(key))}  ${state}${reason}`)
  print(`    expected ${formatValues(expected)}, actual ${formatValues(actual)}`)
}

function formatValues(values: readonly string[]): string {
  return values.map((value) => `'${escapeText(value)}'`).join(' and ') || 'no record'
}
