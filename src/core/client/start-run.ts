/**
 * Implements `workflows.start`, which looks for the ID among the other tenants before it inserts a run.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { IN_CURRENT_BUCKET } from '../db/bucket-fence.ts'
import { unqualifyId } from '../runtime/tenant-id.ts'
import { toStoredText } from '../runtime/background/stored-values.ts'
import { assertKnownOptions } from '../model/options.ts'
import type { StartedWorkflow } from '../model/workflows/workflow-client.ts'
import type { StartOptions } from '../model/jobs/job-client.ts'
import { checkStart } from '../jobs/enqueue.ts'
import { findPage } from '../operate/search/search.ts'
import { IS_ERASED_SQL } from '../jobs/columns.ts'
import { missingTenantError, omitsTenant } from '../jobs/actor.ts'
import { RUNS } from '../operate/search/run-snapshots.ts'
import { workflowValues } from '../workflows/values.ts'
import {
  HAS_KEY,
  hasRunWithoutTenant,
  keyOf,
  placeOfRun,
  type RunAccess,
} from '../workflows/run-access.ts'
import { insertRuns, toRunRow } from '../workflows/insert-runs.ts'
import { decrypt } from '../encryption/values.ts'

/** Stands for the fingerprint of an erased run. */
const ERASED = 'erased'

/** Refuses a start without a tenant if only a tenant has a run with its ID, because the work would be done twice. */
async function assertNotOfTenant(access: RunAccess, id: string): Promise<void> {
  const { job, name } = access.workflow
  const { items } = await findPage<{ readonly tenant: string }>(
    access.executor,
    { kind: RUNS, bucketSql: IN_CURRENT_BUCKET, names: [job.name], ids: [id] },
    { columns: () => 'tenant', limit: 1 },
  )
  if (items[0]?.tenant && !(await hasRunWithoutTenant(access, id)))
    throw missingTenantError(
      workflowValues,
      `the run of '${name}' with the ID '${toStoredText(id)}'`,
    )
}

/** Starts a run, unless it exists. One that was erased has no fingerprint, and counts as the same. */
export async function startRun(
  access: RunAccess,
  input: unknown,
  options: StartOptions,
): Promise<StartedWorkflow> {
  assertKnownOptions('workflows.start', options, ['delay', 'priority', 'tenant'])
  const { priority, due } = checkStart(options, workflowValues)
  const start = priority === 0 && due === undefined ? undefined : { priority, due }
  const row = await toRunRow(access, input)
  const id = unqualifyId(row.run_id)
  const mayLackTenant = access.principal === undefined && omitsTenant(access, options)
  const checkTenants = mayLackTenant ? () => assertNotOfTenant(access, id) : undefined
  if ((await insertRuns(access, [row], undefined, start, checkTenants)).taken.length === 0) {
    if (due !== undefined) await access.onDelayed?.(due)
    return { id, isNew: true }
  }
  const { rows } = await access.executor.query<{ fingerprint: string }>(
    `select case when ${IS_ERASED_SQL} then $4 else context->>'fingerprint' end as fingerprint
     from hf.job
     where ${HAS_KEY}
       and context->'principal'->>'id' is not distinct from $5`,
    [...keyOf(access, id), ERASED, access.principal?.id ?? null],
  )
  const stored = decrypt(placeOfRun(access, id), 'fingerprint', rows[0]?.fingerprint)
  if (stored === ERASED || stored === row.fingerprint) return { id, isNew: false }
  throw new HoldfastError('HF_WORKFLOW_CONFLICT', {
    detail:
      `'${access.workflow.name}' was already started for the ID '${toStoredText(id)}' ` +
      'with a different input or by another user',
  })
}
