/**
 * Repairs one run, or previews that repair.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import type { Operator } from '../../db/audit.ts'
import { toStoredText } from '../../runtime/background/stored-values.ts'
import { findUnnamed, type FoundRisk } from '../jobs/risks.ts'
import { HAS_CHANGED } from '../jobs/revisions.ts'
import type { Store } from '../../jobs/store.ts'
import { revisionOf } from './repair-preview.ts'
import type { RepairReport } from './repair-report.ts'
import { RepairRefused, type RepairRequest, type RunRepairOptions } from './repair-request.ts'
import { assertAwaited, explainHeld, lockLevels, readTree, saveRepairs } from './repair-store.ts'
import type { RunTree } from './repair-tree.ts'
import { assertStepsExist, hasRunEnded, planRepair } from './repair.ts'
import { refuse } from '../workflows/run-refusals.ts'
import { changeRun, type RunTarget } from '../workflows/change-run.ts'

interface PreviewOptions {
  readonly isDryRun?: boolean
  /** Adds `revision` and `risks` to the report of a dry run, which those risks then do not refuse. */
  readonly isPreview?: boolean
  /** That of the preview which the operator has confirmed. */
  readonly revision?: string | undefined
}

/** Plans a repair as if every risk that it meets were allowed, and returns those that are not. */
function planAllowing(
  tree: RunTree,
  request: RepairRequest,
  risks: readonly FoundRisk[] = [],
): ReturnType<typeof planRepair> & { readonly risks: readonly FoundRisk[] } {
  const allow = [...(request.allow ?? []), ...risks.map(({ risk }) => risk)]
  let more: readonly FoundRisk[]
  try {
    const plan = planRepair(tree, { ...request, allow })
    more = findUnnamed(plan.repairs[0].risks, allow)
    if (more.length === 0) return { ...plan, risks }
  } catch (error) {
    if (!(error instanceof RepairRefused) || error.risks.length === 0) throw error
    more = error.risks
  }
  // A risk that is allowed can bring in a child that was left out.
  return planAllowing(tree, request, [...risks, ...more])
}

/**
 * Continues a run that is retrying, is parked or has ended, by the rules of `repair.ts`. A dry run only returns the
 * report.
 *
 * @throws HF_USAGE if the run does not exist, has a worker, has nothing to repair, or is not safe to continue.
 */
export function retryRun(
  store: Store,
  run: RunTarget & RunRepairOptions & PreviewOptions,
  operator?: Operator,
): Promise<RepairReport> {
  const { repeat = [], isDryRun = false, filter, revision } = run
  const { keyring } = store
  const changed = (): HoldfastError => refuse(run, HAS_CHANGED, 'Preview the repair again.')
  return changeRun<RepairReport>(store, run, operator, {
    lockChildren: async (query, row) =>
      lockLevels(query, (await readTree(query, row, { repeat, locks: false })).levels),
    async apply(query, row) {
      // This comes first, because another refusal could advise the operator to force a repair that has been made.
      if (revision?.startsWith(`${row.revision}_`) === false) throw changed()
      if (row.isErased) throw refuse(run, 'was erased', 'Start a run with another ID.')
      if (row.isDismissed && filter !== undefined && filter.ids === undefined)
        throw refuse(run, 'was dismissed', 'To run it anyway, retry it by its ID.')
      if (hasRunEnded(row)) await assertAwaited(query, row)
      else if (row.isHeld) {
        const { problem, fix } = explainHeld(row)
        throw refuse(run, problem, fix)
      }
      const { tree } = await readTree(query, row, { repeat, locks: true, keyring })
      const { repairs, report, risks } = planAllowing(tree, { ...run, nowMs: row.nowMs })
      // A name that is meant for many runs need not occur in each of them.
      if (filter === undefined) assertStepsExist(repairs, repeat)
      if (revision !== undefined && revision !== revisionOf(repairs)) throw changed()
      const preview = isDryRun && run.isPreview === true && { revision: revisionOf(repairs), risks }
      if (risks.length > 0 && !preview) throw RepairRefused.because(risks)
      const isIdle = report.steps.length === 0 && !['failed', 'compensated'].includes(row.status)
      if (isIdle && !['retrying', 'parked'].includes(row.shownStatus))
        throw refuse(
          run,
          'has no failing step',
          'Run `holdfast workflows show` to see what it waits for. Retry an unfinished child by its own ID.',
        )
      if (!isDryRun) await saveRepairs(query, repairs, row.nowMs)
      const accepted = preview ? [] : repairs[0].risks
      const notes = [...accepted.map(({ problem }) => `It ${problem}.`), ...report.notes]
      if (isIdle) notes.push('Its error returns unless the cause has been removed.')
      if (row.eventTypes.length > 0)
        notes.push(`It holds events that no wait has taken: ${row.eventTypes.join(', ')}.`)
      return [{ ...report, ...preview, notes }, isDryRun ? undefined : describeAction(run, report)]
    },
  })
}

/** Describes a repair for the audit log. It names no result, because a read-only token can read that log. */
function describeAction(
  { assumption, repeat = [], allow = [] }: RunRepairOptions,
  { steps }: RepairReport,
): string {
  const step = steps.find(({ change }) => change === assumption?.outcome)
  const subject = `${step?.isCompensation ? 'the compensation of ' : ''}'${step?.name}'`
  const parts = [
    step === undefined && 'retry',
    step &&
      (step.change === 'corrected'
        ? `correct the result of ${subject}`
        : `assume that ${subject} ${step.change}`),
    ...repeat.map((name) => `repeating '${name}'`),
    ...allow.map((risk) => `allowing ${risk}`),
  ]
  return toStoredText(parts.filter(Boolean).join(', '))
}
