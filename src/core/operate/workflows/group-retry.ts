/**
 * Retries the runs in a group of errors (`operate/overview/group-repair.ts`). A child whose failure has stopped its
 * parent cannot run alone, so it is repaired through the highest ancestor that has failed with it.
 */
import type { Database } from '../../db/database.ts'
import type { OperationCall } from '../operation.ts'
import { stepGroupOf } from '../../model/workflows/workflow.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import { buildStatement } from '../search/selection.ts'
import {
  type GroupConditions,
  type GroupMember,
  type GroupRepair,
  repairGroup,
  type RepairOutcome,
} from '../overview/group-repair.ts'
import type { JobParent } from '../../jobs/enqueue.ts'
import { operatorStore } from '../../jobs/store.ts'
import { readAllowed } from '../jobs/risks.ts'
import { retryRun } from '../repairs/retry-run.ts'
import type { RunTarget } from './change-run.ts'
import { isRefusal, risksOf } from './run-refusals.ts'
import type { Journal } from '../../workflows/journal.ts'
import { describeRepair, type RepairedStep, type RepairReport } from '../repairs/repair-report.ts'
import { listRepeatable } from '../repairs/repair-request.ts'
import { RUNS_FOR_OPERATORS } from '../search/run-snapshots.ts'
import { selectArchive, toOutline } from '../../workflows/stored-journal.ts'

const NOT_ENDED_BY_CHILD: RepairOutcome = {
  isRepaired: false,
  lines: ['Its run may have acted on this failure, or was dismissed. Repair it through that run.'],
}

/** Runs one batch. */
export function retryGroup(call: OperationCall): Promise<GroupRepair> {
  const ancestors = new Map<string, RepairOutcome>()
  return repairGroup(call, async (member, { hasOldError, isMember }, operator) => {
    const known = member.hasEnded && ancestors.get(member.parent?.key ?? '')
    if (known) return known
    const ancestor = await findFailedAncestor(call.database, member, hasOldError)
    const { name, runId } = ancestor ?? member
    if (runId === null) return NOT_ENDED_BY_CHILD
    const filter = {
      kind: RUNS_FOR_OPERATORS,
      bucketSql: 'true',
      conditionSql: ancestor ? hasOldError : isMember,
    }
    const run = { name: name.slice(WORKFLOW_JOB_PREFIX.length), id: runId, filter }
    const outcome = await retryOne(
      { ...call, operator },
      run,
      ancestor ? `Its run of '${run.name}'` : 'The run',
    )
    if (ancestor && member.parent) ancestors.set(member.parent.key, outcome)
    return outcome
  })
}

interface AncestorRow {
  readonly parent: JobParent | null
  readonly checkpoint: string | null
  readonly archive: string | null
}

/**
 * True if the step that has started a child has stopped the run. A run that has handled that step's failure, and has
 * failed later, belongs to another group. After its pivot a run cannot fail, so the step is halted instead.
 */
function hasStoppedAt({ entries, failure }: Journal, { key }: JobParent): boolean {
  const entry = entries.find(({ children }) => children?.key === key)
  if (entry === undefined) return false
  if (failure === undefined) return entry.step.state === 'halted'
  return failure.reason === 'failed' && failure.step === entry.name
}

async function findFailedAncestor(
  database: Database,
  member: GroupMember,
  hasOldError: GroupConditions['hasOldError'],
): Promise<JobParent | undefined> {
  let ancestor: JobParent | undefined
  for (let link = member.hasEnded ? member.parent : null; link !== null;) {
    const key = [link.name, link.tenant, link.id]
    const { text, params } = buildStatement(
      (bind) => `
        select case when expires_at is not null then parent end as parent, checkpoint::text,
          ${selectArchive('job.id')} as archive
        from hf.job
        where (name, tenant, id) = (${key.map(bind).join(', ')}::uuid)
          and (status in ('completed', 'parked') and ${hasOldError(bind)}) is true`,
    )
    const [row] = (await database.query<AncestorRow>(text, params)).rows
    if (row === undefined || !hasStoppedAt(toOutline(row.checkpoint, row.archive), link)) break
    ancestor = link
    link = row.parent
  }
  return ancestor
}

async function retryOne(
  call: OperationCall,
  run: RunTarget,
  subject: string,
): Promise<RepairOutcome> {
  const { database, parameters, work, operator, canReadPayloads } = call
  const request = {
    ...run,
    allow: readAllowed(parameters),
    isDryRun: parameters.flag('dryRun') === true,
    repeatableJobs: listRepeatable(work.jobs),
  }
  try {
    const report = await retryRun(operatorStore(database, call.keyring), request, operator)
    return {
      isRepaired: true,
      lines: [`${subject} continues.`, ...summarize(report, canReadPayloads)],
    }
  } catch (error) {
    if (!isRefusal(error)) throw error
    const problem = withoutIds(error.detail.replace(/^the run of '.*?'/, ''))
    return {
      isRepaired: false,
      // A refusal quotes the reason of a cancellation or of an abort in parentheses.
      lines: [`${subject}${canReadPayloads ? problem : problem.replace(/ \(.*\)/s, '')}.`],
      risks: [...new Set(risksOf(error).map(({ risk }) => risk))],
    }
  }
}

function withoutIds(text: string): string {
  return text
    .replaceAll(/ with the ID '.*?'(?=[ ,])/g, '')
    .replaceAll(/(?<=the child '[^']+') .*?(?=, which)/g, '')
}

const rename = (prefix: string) => (step: RepairedStep) => ({
  ...step,
  name: prefix + stepGroupOf(step.name),
})

/** Describes a repair without the IDs of children and the items in the names of steps, which differ between runs. */
function summarize({ steps, children, notes }: RepairReport, hasNotes: boolean): Set<string> {
  const all = [
    ...steps.map(rename('')),
    ...children.flatMap((child) => child.steps.map(rename(`${child.name}/`))),
  ]
  const general = hasNotes
    ? notes.map((note) => withoutIds(note.replace(/^(child \S+) .*?: /, '$1: ')))
    : []
  return new Set(describeRepair({ steps: all, children: [], notes: general }))
}
