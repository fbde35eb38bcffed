/**
 * Repairs a group of errors, one bounded batch for each call. The cursor has all the state, so any instance can run the
 * next batch.
 *
 * Invariants:
 *   repair-skips-work-since-preview: A repair leaves out work that has failed or was retried since its preview
 *     (`revisions.ts`). It therefore ends, and retries nothing twice, even if the work fails again at once or a batch
 *     is sent twice.
 *   group-repairs-check-risks: The rule of every repair applies (`../jobs/risks.ts`).
 *   group-is-rechecked-under-lock: The group and `repair-skips-work-since-preview` are checked again under the lock of
 *     each row.
 */
import { usageError } from '../../base/errors/error.ts'
import { auditStatement, type Operator } from '../../db/audit.ts'
import { PATTERN_SQL } from '../../queue/error-pattern.ts'
import { breakerThresholds } from '../../queue/limits.ts'
import type { OperationCall } from '../../operate/operation.ts'
import type { Risk } from '../../model/jobs/work-filter.ts'
import { type Candidate, changeBatch, decisionSql, REFUSALS } from '../jobs/changes.ts'
import type { JobParent } from '../../jobs/enqueue.ts'
import {
  ERROR_ORDER_SQL,
  ERROR_STATES,
  IN_ERROR_INDEX,
  IS_UNRESOLVED_SQL,
  scanErrors,
} from '../../jobs/failures.ts'
import { readSetRevision, unchangedSince } from '../jobs/revisions.ts'
import { microsSql, timeSql } from '../../db/sql-times.ts'
import { describeRisks, findUnnamed, readAllowed } from '../jobs/risks.ts'
import type { Bind, Selection } from '../search/selection.ts'
import { JOBS } from '../search/job-snapshots.ts'
import { operatorStore } from '../../jobs/store.ts'
import { selectRows } from '../search/bounded-reads.ts'
import { groupIdSql, readSalt } from './group-id.ts'
import { operatorOf, readTotal } from './repair-total.ts'

/** What a repair does with one member of a group, or why it leaves that member out. */
export interface RepairOutcome {
  readonly isRepaired: boolean
  /** Sentences without the member's ID, so that equal outcomes can be counted together. */
  readonly lines: readonly string[]
  /** What `allow` has to name in order to include it. */
  readonly risks?: readonly Risk[]
}

/** The result of one batch, or of its dry run. `next` is the `after` of the next batch, and null at the end. */
export interface GroupRepair {
  readonly outcomes: readonly (RepairOutcome & { readonly ids: readonly string[] })[]
  readonly next: string | null
  /** Pass that of the dry run to the repair. Without it, the first batch takes the place of the preview. */
  readonly revision: string
  /** What all batches have changed, including any whose response was lost. Only the last batch has it. */
  readonly total: number | null
}

/** A job or a run in a group. */
export interface GroupMember extends Candidate {
  readonly runId: string | null
  readonly parent: JobParent | null
  readonly hasEnded: boolean
}

/** Conditions on a row of `hf.job`. */
export interface GroupConditions {
  /** It has an unresolved error from before the repair began (repair-skips-work-since-preview). */
  readonly hasOldError: (bind: Bind) => string
  /** That error also belongs to the group. */
  readonly isMember: (bind: Bind) => string
}

/** Repairs a run, or a failed job through the run that has started it. */
export type RepairRun = (
  member: GroupMember,
  conditions: GroupConditions,
  operator: Operator,
) => Promise<RepairOutcome>

/** `queue` is the stored name, and `group` the ID of the group. */
export const GROUP_PARAMETERS: readonly string[] = ['queue', 'group', 'after', 'dryRun', 'revision']

/** Each run needs its own transaction, so a batch has fewer of them. */
const BATCH = { rows: 500, runs: 20 }

/** The start of the repair, an index into `ERROR_STATES`, and perhaps a position in that lane. */
const CURSOR = /^(\d{1,17})_([0-2])(?:_(\d{1,17})_([\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}))?$/

const LINES = {
  ...REFUSALS,
  changed: 'Its error has changed since the repair began.',
  retried: 'It runs again now, with the same idempotency key and all of its attempts.',
}

const needsRun = ({ runId, refusal }: GroupMember): boolean => runId !== null || refusal === 'child'

/** The members that one call changes, and the cursor that follows them. */
interface GroupBatch {
  readonly members: readonly GroupMember[]
  readonly conditions: GroupConditions
  readonly selection: Selection
  readonly revision: string
  readonly next: string | null
}

/** Finds the next batch of a repair or a dismissal. @throws HF_USAGE (effect none) */
export async function readBatch(call: OperationCall): Promise<GroupBatch> {
  const { database, parameters, work } = call
  if (work.db.sharding !== undefined)
    throw usageError(
      'a group of errors cannot be changed in a sharded service. ' +
        'Use `holdfast jobs retry` or `holdfast workflows retry` with `--all --error`, ' +
        'or dismiss each failure on its own page',
    )
  const [name, group] = [parameters.text('queue'), parameters.text('group')]
  const [, began, lane, micros, id] = CURSOR.exec(await readCursor(call)) ?? []
  if (began === undefined)
    throw usageError(
      '`after` must be the `next` of the previous batch, and `revision` that of the preview',
    )
  const salt = await readSalt(database)
  const hasOldError = (bind: Bind): string =>
    `${IN_ERROR_INDEX} and ${IS_UNRESOLVED_SQL} and ${unchangedSince(began)(bind)}`
  const isMember = (bind: Bind): string =>
    `${hasOldError(bind)} and ${groupIdSql(bind(salt), PATTERN_SQL)} = ${bind(group)}`
  const selection = {
    kind: JOBS,
    bucketSql: 'true',
    thresholds: breakerThresholds(work.jobs),
    conditionSql: isMember,
  }
  const rows = await selectRows<GroupMember & { isMember: boolean; position: string }>(
    database,
    (bind) => {
      const condition =
        micros && id
          ? `(${ERROR_ORDER_SQL}, id) < (${timeSql(bind(micros))}, ${bind(id)}::uuid)`
          : 'true'
      return `
      select name, tenant, id, run_id as "runId", parent, expires_at is not null as "hasEnded",
        ${decisionSql(bind, 'retry', selection, { allow: readAllowed(parameters) })},
        ${isMember(bind)} as "isMember",
        ${microsSql(ERROR_ORDER_SQL)} || '_' || id as position
      from (${scanErrors(bind(name), `'${ERROR_STATES[Number(lane)]}'`, BATCH.rows, { condition })}) as job
      order by ${ERROR_ORDER_SQL} desc, id desc`
    },
  )
  const last =
    rows.filter((each) => each.isMember && needsRun(each))[BATCH.runs - 1] ?? rows[BATCH.rows - 1]
  const members = rows.slice(0, last && rows.indexOf(last) + 1).filter((each) => each.isMember)
  const nextLane = Number(lane) + 1 < ERROR_STATES.length ? `${began}_${Number(lane) + 1}` : null
  const next = last === undefined ? nextLane : `${began}_${lane}_${last.position}`
  return { members, conditions: { hasOldError, isMember }, selection, next, revision: began }
}

/** Runs one batch. Without `repairRun`, runs and their failed jobs are left out. @throws HF_USAGE (effect none) */
export async function repairGroup(
  call: OperationCall,
  repairRun?: RepairRun,
): Promise<GroupRepair> {
  const { members, conditions, selection, next, revision } = await readBatch(call)
  const change = { verb: 'retry', revision } as const
  const outcomes = await retryJobs(
    { ...call, operator: operatorOf(call, change) },
    selection,
    members.filter((each) => !needsRun(each)),
  )
  for (const member of members.filter(needsRun)) {
    // Each run has its own audit entry, which its timeline shows.
    const outcome = await repairRun?.(member, conditions, operatorOf(call, change))
    outcomes.push([
      member.runId ?? member.id,
      outcome ?? { isRepaired: false, lines: [LINES.child] },
    ])
  }
  return { outcomes: combine(outcomes), next, revision, total: await readTotal(call, change, next) }
}

async function readCursor({ database, parameters }: OperationCall): Promise<string> {
  const after = parameters.optionalText('after')
  if (after !== undefined) return after
  return `${parameters.optionalText('revision') ?? (await readSetRevision(database))}_0`
}

/** Words a change for the audit log. That log must store no error text, so it names a job whose page has the error. */
export const describeGroupAction = (verb: string, [example]: readonly Candidate[]): string =>
  `${verb} all with the same error as job ${example?.id}`

type MemberOutcome = readonly [id: string, outcome: RepairOutcome]

async function retryJobs(
  { database, parameters, operator }: OperationCall,
  selection: Selection,
  members: readonly GroupMember[],
): Promise<MemberOutcome[]> {
  const batch = members.filter(({ refusal }) => refusal === null)
  const allow = readAllowed(parameters)
  const entry = {
    kind: 'job',
    name: parameters.text('queue'),
    action: [describeGroupAction('retry', batch), ...allow.map((risk) => `allowing ${risk}`)].join(
      ', ',
    ),
  }
  const done =
    parameters.flag('dryRun') === true || batch.length === 0
      ? batch
      : await operatorStore(database).transact(async (tx) => {
          const jobs = await changeBatch(tx, 'retry', selection, batch, { allow })
          const count = jobs.filter(({ refusal }) => refusal === null).length
          const { text, params } = auditStatement(operator, { ...entry, count })
          if (count > 0) await tx.executor.query(text, params)
          return jobs
        })
  const skipped = members.filter(({ refusal }) => refusal !== null)
  return [...done, ...skipped].map((job) => [job.id, outcomeOf(job, allow)])
}

function outcomeOf({ refusal, risks }: Candidate, allow: readonly Risk[]): RepairOutcome {
  if (refusal !== 'risk')
    return { isRepaired: refusal === null, lines: [LINES[refusal ?? 'retried']] }
  const unnamed = findUnnamed(risks, allow)
  const lines = [`It ${describeRisks(unnamed).problem}.`]
  return { isRepaired: false, lines, risks: unnamed.map(({ risk }) => risk) }
}

/** Collects the members that have the same outcome. */
export function combine(outcomes: readonly MemberOutcome[]): GroupRepair['outcomes'] {
  const combined = new Map<string, RepairOutcome & { ids: string[] }>()
  for (const [id, outcome] of outcomes) {
    const key = JSON.stringify(outcome)
    if (!combined.has(key)) combined.set(key, { ...outcome, ids: [] })
    combined.get(key)?.ids.push(id)
  }
  return [...combined.values()]
}
