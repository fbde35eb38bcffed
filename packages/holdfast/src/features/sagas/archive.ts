/**
 * Moves the records of ended steps from a saga's row to `hf.saga_step`.
 *
 * Every checkpoint rewrites the row, so a step would otherwise cost more than the one before it. A short
 * saga archives nothing. Only compensations, deploys and operators read the archive.
 *
 * Invariants:
 *   H1. A record leaves the row in the transaction that archives it.
 *   H2. The row names the archived steps that the planner can still reach, so none runs again.
 *   H3. Positions keep the order of effects across the row and the archive (P3 in `planner.ts`).
 *   H4. An archived record keeps its inputs only if a compensation may need them.
 */
import type { Executor } from '../../db/index.ts'
import type { Saga } from '../../model/index.ts'
import { needsCompensation } from './planner.ts'
import {
  type Archive,
  byPosition,
  isActive,
  nameInPath,
  type Progress,
  type StepRecord,
} from './progress.ts'

/** How much JSON of ended steps a row keeps. PostgreSQL starts to compress a row at about 2 kB. */
const ENDED_CHARS_MAX = 1_500

const EMPTY: Archive = { nextPosition: 0, ended: [], skipped: [], compensateBelow: 0 }

/** A row of `hf.saga_step`. */
export interface ArchivedStep {
  readonly record: StepRecord
  /** The fields `input`, `compensationInput` and `item` of the record (H4). */
  readonly inputs: object | undefined
}

interface SagaKey {
  readonly name: string
  readonly id: string
}

/** Divides a planned progress into what the row keeps and what its checkpoint archives. It does no I/O. */
export function archiveEnded(
  saga: Saga,
  progress: Progress,
): { readonly progress: Progress; readonly archived: readonly ArchivedStep[] } {
  const { archive = EMPTY, failure, pivot } = progress
  const mayBeUndone = (record: StepRecord): boolean =>
    pivot !== 'passed' && needsCompensation(saga, record)
  const canLeave = (record: StepRecord): boolean =>
    !isActive(record) && (failure === undefined || !mayBeUndone(record))
  if (JSON.stringify(progress.steps.filter(canLeave)).length <= ENDED_CHARS_MAX)
    return { progress, archived: [] }
  let { nextPosition, compensateBelow } = archive
  const steps: StepRecord[] = []
  const archived: ArchivedStep[] = []
  for (const each of progress.steps) {
    const position = each.position ?? nextPosition++
    if (!canLeave(each)) {
      steps.push({ ...each, position })
      continue
    }
    const { input, compensationInput, item, items: _items, ...record } = each
    const inputs = mayBeUndone(each) ? { input, compensationInput, item } : undefined
    if (inputs !== undefined) compensateBelow = Math.max(compensateBelow, position + 1)
    archived.push({ record: { ...record, position }, inputs })
  }
  const paths = (isSkipped: boolean): string[] =>
    archived.flatMap(({ record }) =>
      (record.status === 'skipped') === isSkipped ? record.path : [],
    )
  const ended = keepLatest([...archive.ended, ...paths(false)])
  const skipped = keepLatest([...archive.skipped, ...paths(true)])
  const next = { nextPosition, ended, skipped, compensateBelow }
  return { progress: { ...progress, steps, archive: next }, archived }
}

/** Iterations run in order, so the planner can reach only the latest path of a step (H2). */
function keepLatest(paths: readonly string[]): string[] {
  return [...new Map(paths.map((path) => [nameInPath(path), path])).values()]
}

/** Returns a statement that inserts the JSON array `steps` for the row of `hf.saga` in `saved`. */
export const insertArchivedSql = (saved: string, steps: string): string => `
  insert into hf.saga_step (name, id, position, record, inputs, bucket)
  select name, id, (record->>'position')::int, record, inputs, bucket
  from ${saved}, jsonb_to_recordset(${steps}::jsonb) as archived(record jsonb, inputs jsonb)
  on conflict (name, id, position) do update set record = excluded.record, inputs = excluded.inputs`

/** The SQL for the records in the row `saga`, and its archived ones that were not skipped. */
export const STEPS_SQL = `coalesce(saga.progress->'steps', '[]') || (
  select coalesce(jsonb_agg(record), '[]') from hf.saga_step as archived
  where archived.name = saga.name and archived.id = saga.id and record->>'status' <> 'skipped'
    and position < (saga.progress->'archive'->>'nextPosition')::int)`

/** Reads the last archived record that still needs a compensation, with its inputs. */
export async function readNextToCompensate(
  executor: Executor,
  { name, id }: SagaKey,
  { archive = EMPTY }: Progress,
): Promise<StepRecord | undefined> {
  const { rows } = await executor.query<ArchivedStep>(
    `select record, inputs from hf.saga_step
     where name = $1 and id = $2 and position < $3 and inputs is not null order by position desc limit 1`,
    [name, id, archive.compensateBelow],
  )
  return rows[0] && { ...rows[0].record, ...rows[0].inputs }
}

/** Returns a progress with all of its records, even if the saga has continued since it was read. */
export async function withArchived(
  executor: Executor,
  { name, id }: SagaKey,
  progress: Progress,
): Promise<Progress> {
  if (progress.archive === undefined) return progress
  const { rows } = await executor.query<ArchivedStep>(
    'select record from hf.saga_step where name = $1 and id = $2 and position < $3 order by position',
    [name, id, progress.archive.nextPosition],
  )
  // A compensation or a deploy can replace an archived record.
  const records = [...rows.map(({ record }) => record), ...progress.steps]
  const latest = new Map(records.map((record) => [record.path, record]))
  const steps = records.filter((record) => latest.get(record.path) === record)
  return { ...progress, steps: steps.toSorted(byPosition) }
}

/** Reverses `withArchived` for a progress in which a deploy has added or removed skipped steps. */
export function withoutArchived(adapted: Progress, all: Progress, stored: Progress): Progress {
  const { archive } = stored
  if (archive === undefined) return adapted
  const archived = new Set(all.steps.filter((record) => !stored.steps.includes(record)))
  const paths = new Set(adapted.steps.map(({ path }) => path))
  return {
    ...adapted,
    steps: adapted.steps.filter((record) => !archived.has(record)),
    archive: { ...archive, skipped: archive.skipped.filter((path) => paths.has(path)) },
  }
}
