/**
 * The `holdfast workflows` commands that change one run, or all runs that match a filter.
 *
 * A filter only finds candidates. Each run is then changed in its own transaction, which checks the filter again and
 * decides whether the change is safe. Every candidate is reported as changed or as skipped.
 */
import { escapeText } from '../../core/base/errors/escape.ts'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import { nodeTimers } from '../../core/base/world/node.ts'
import { qualifyId } from '../../core/runtime/tenant-id.ts'
import {
  CANCEL_MESSAGES,
  describeAbandonedSteps,
} from '../../core/operate/workflows/explanations.ts'
import { describeRepair } from '../../core/operate/repairs/repair-report.ts'
import { IN_FLIGHT } from '../../core/operate/repairs/repair-store.ts'
import { isRefusal } from '../../core/operate/workflows/run-refusals.ts'
import { plural } from '../format.ts'
import { authorOf } from '../operations/author.ts'
import { assertLocal, withOperations } from '../operations/connect.ts'
import { findQueue } from '../operations/find-queue.ts'
import type { RunOperation } from '../operations/remote.ts'
import { readSelection, type SelectionOptions } from '../operations/selection.ts'
import { print, printJson } from '../output.ts'
import { printOverridesOf } from '../overrides/overrides.ts'
import { loadOrReadSystem } from '../project/read-system.ts'
import { formatTitle } from './format-workflow.ts'

/** The name of a command that changes runs. */
export type RunAction = 'retry' | 'restart' | 'cancel' | 'abandon' | 'dismiss'

interface ChangeOptions extends SelectionOptions {
  readonly assume?: string
  readonly correct?: string
  readonly result?: string
  readonly step?: string
  readonly repeat?: readonly string[]
  readonly allow?: readonly string[]
}

interface Change {
  readonly action: RunAction
  readonly workflow: { readonly service: string; readonly name: string }
  readonly options: ChangeOptions
  readonly isDryRun: boolean
  readonly run: RunOperation
}

/** What a command has done with one run. `fields` are for `--json`, and `lines` say the same as text. */
interface Outcome {
  readonly outcome: string
  readonly lines?: readonly string[]
  readonly fields?: object
}

const PAGE_RUNS = 10_000

/** The delays before each further try of the runs that a worker holds. */
const HELD_DELAYS_MS = [100, 400, 1_500, 3_000]

/** Changes runs. Exits with 1 if a cancellation comes too late, or if a worker keeps holding a selected run. */
export async function runChange(
  action: RunAction,
  given: string,
  operands: readonly string[],
  options: ChangeOptions,
): Promise<void> {
  const { tenant, json, yes } = options
  const { id, folder } = readSelection('run', operands, options, ['status', 'error'])
  const system = await loadOrReadSystem(folder)
  const { service, name } = await findQueue(system, 'workflow', given)
  assertLocal(system, service)
  if (!json) await printOverridesOf(system, 'workflow', { service, name })
  const isDryRun = yes !== true && (id === undefined || action === 'restart')
  await withOperations(system, service, (run) => {
    const change = { action, workflow: { service: service.name, name }, options, isDryRun, run }
    if (id === undefined) return changeAll(change)
    return changeOne(change, tenant === undefined ? id : qualifyId(tenant, id))
  })
}

async function changeOne(change: Change, id: string): Promise<void> {
  const { action, workflow, options, isDryRun } = change
  for await (const [, done] of applyToEach(change, [id])) {
    if ('error' in done) throw done.error
    if (options.json) return printJson({ ...workflow, id, dryRun: isDryRun, ...done.fields })
    printOutcome(change, id, done)
    if (isDryRun) print(`Nothing was changed. Pass --yes to ${action} it.`)
  }
}

async function changeAll(change: Change): Promise<void> {
  const { action, workflow, options, isDryRun } = change
  const results: object[] = []
  const skipped: { id: string; reason: string }[] = []
  for await (const [id, done] of applyToEach(change, await findCandidates(change))) {
    if ('error' in done) {
      const { error } = done
      if (!isRefusal(error)) throw error
      if (isHeld(error)) process.exitCode = 1
      skipped.push({ id, reason: `${error.detail}. ${error.fix}` })
    } else {
      results.push({ id, outcome: done.outcome, ...done.fields })
      if (!options.json) printOutcome(change, id, done)
    }
  }
  const count = results.length
  if (options.json) return printJson({ ...workflow, dryRun: isDryRun, count, results, skipped })
  if (count + skipped.length === 0) return print('no runs match')
  for (const { id, reason } of skipped)
    printOutcome(change, id, { outcome: 'skipped', lines: [reason] })
  print(
    (isDryRun ? `Nothing was changed. Pass --yes to ${action}` : `Applied ${action} to`) +
      ` ${plural(count, 'run')}. Skipped ${plural(skipped.length, 'run')}.`,
  )
}

/** Returns the IDs of the runs that match, oldest first. */
async function findCandidates(change: Change): Promise<string[]> {
  const { name } = change.workflow
  const query = { name, tenant: change.options.tenant, ...filterOf(change), limit: PAGE_RUNS }
  // While a bucket moves, two shards list its runs.
  const ids = new Set<string>()
  for (let position = {}; ;) {
    const page = await change.run('workflows.list', { ...query, ...position })
    for (const { id, status } of page) if (status !== 'abandoned') ids.add(id)
    const last = page[PAGE_RUNS - 1]
    if (last === undefined) return [...ids].toReversed()
    position = { after: last.cursor }
  }
}

function filterOf({ action, options: { all, status, error } }: Change): object {
  if (all !== true) return {}
  if (action === 'cancel' || action === 'abandon')
    return { bulk: true, status: status ?? 'unfinished', error }
  // Every error contains the empty text, so this leaves out the runs that have no problem.
  return { bulk: true, status, error: error ?? (status === 'completed' ? undefined : '') }
}

/** Yields the outcome of each run. The runs that a worker holds are tried again after all others. */
async function* applyToEach(
  change: Change,
  ids: readonly string[],
): AsyncGenerator<readonly [id: string, Outcome | { readonly error: unknown }]> {
  let pending = ids
  for (const delayMs of [...HELD_DELAYS_MS, undefined]) {
    const held: string[] = []
    for (const id of pending) {
      const done = await apply(change, id).catch((error: unknown) => ({ error }))
      if (delayMs !== undefined && 'error' in done && isHeld(done.error)) held.push(id)
      else yield [id, done]
    }
    if (delayMs === undefined || held.length === 0) return
    await new Promise<void>((resolve) => void nodeTimers.after(delayMs, resolve))
    pending = held
  }
}

function isHeld(error: unknown): boolean {
  return isHoldfastError(error, 'HF_USAGE') && error.detail.endsWith(IN_FLIGHT)
}

async function apply(change: Change, id: string): Promise<Outcome> {
  const { action, workflow, options, isDryRun, run } = change
  const target = { name: workflow.name, id, ...filterOf(change), ...authorOf(options) }
  if (action === 'retry' || action === 'restart') {
    const { assume, correct, result, step, repeat, allow } = options
    const parameters = { ...target, assume, correct, result, step, repeat, allow, dryRun: isDryRun }
    const fields = await run('workflows.retry', parameters)
    const outcome = isDryRun ? 'would continue' : 'continues'
    return { outcome, lines: describeRepair(fields), fields }
  }
  if (action === 'dismiss') {
    await run('workflows.dismiss', { ...target, dryRun: isDryRun })
    return { outcome: isDryRun ? 'would be dismissed' : 'dismissed' }
  }
  if (isDryRun) return { outcome: 'matches. Any children are included.' }
  if (action === 'cancel') {
    const result = await run('workflows.cancel', target)
    if (result === 'too-late') process.exitCode = 1
    return { outcome: CANCEL_MESSAGES[result], fields: { result } }
  }
  const { steps, children } = await run('workflows.abandon', target)
  const lines = [
    describeAbandonedSteps(steps),
    children > 0 &&
      `Also ended ${plural(children, 'unfinished descendant')}, without undoing anything.`,
  ].filter((line) => typeof line === 'string')
  return { outcome: 'abandoned', lines, fields: { steps, children } }
}

function printOutcome({ workflow }: Change, id: string, { outcome, lines = [] }: Outcome): void {
  print(`${formatTitle({ ...workflow, id })}  ${outcome}`)
  for (const line of lines) print(`    ${escapeText(line)}`)
}
