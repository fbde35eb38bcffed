/**
 * How a caller reaches the runs of one workflow, in a transaction that it has opened.
 *
 * Invariant:
 *   runs-are-scoped-to-tenant: Every statement names the principal's tenant, so none reaches another's runs.
 */
import type { DueTime } from '../base/time/delay.ts'
import type { Executor } from '../db/connection.ts'
import { IN_CURRENT_BUCKET } from '../db/bucket-fence.ts'
import { qualifyId } from '../runtime/tenant-id.ts'
import { fingerprint as fastFingerprint, slowFingerprint } from '../transaction/fingerprint.ts'
import type { Principal } from '../model/principal.ts'
import type { Schema } from '../model/schema.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import { holdsSecret } from '../model/serialization/secrets.ts'
import { jsonOf, type SerializedWork } from '../model/serialization/serialize.ts'
import type { WorkflowChange } from '../telemetry/events.ts'
import type { JobAccess } from '../jobs/enqueue.ts'
import { IS_EXPIRED_SQL } from '../jobs/failures.ts'
import { deriveKey } from '../jobs/idempotency-key.ts'
import type { Place } from '../encryption/values.ts'

/** One declared workflow, as one principal uses it in one transaction. */
export interface RunAccess extends Pick<JobAccess, 'executor' | 'place' | 'trace' | 'keyring'> {
  readonly workflow: Workflow
  /**
   * An executor that caches the plans of its statements, if the transaction has one. It is only for
   * statements whose best plan does not depend on the data.
   */
  readonly plannedOnce?: Executor
  readonly principal: Partial<Principal> | undefined
  /** Tells the workers, and reports the change of each of these runs. */
  onChange(
    change: WorkflowChange | undefined,
    runIds: readonly string[],
    detail?: string,
  ): Promise<void> | void
  /** Tells the workers about a delayed start, if they would poll too late for it. */
  onDelayed?(due: DueTime): Promise<void> | void
}

/** The primary key of a run in `hf.job`. */
export type RunKey = readonly [name: string, tenant: string, id: string]

/** Returns the key of the run that a tenant knows by this ID. */
export function keyOf(
  { workflow, principal }: Pick<RunAccess, 'workflow' | 'principal'>,
  id: string,
): RunKey {
  const { name } = workflow.job
  return [name, principal?.tenant ?? '', deriveKey(name, qualifyId(principal?.tenant, id))]
}

/** Returns the place of the values of the run with this ID. */
export function placeOfRun(access: RunAccess, id: string): Place {
  const [name, tenant, rowId] = keyOf(access, id)
  return { keyring: access.keyring, name, tenant, id: rowId }
}

/** True for a run that has started, is on this shard and is still retained. */
export const IS_VISIBLE: string = `status <> 'unmatched' and ${IN_CURRENT_BUCKET} and not ${IS_EXPIRED_SQL}`

/** Matches the run whose `RunKey` is in $1, $2 and $3. */
export const HAS_KEY = '(name, tenant, id) = ($1, $2, $3::text::uuid)'

/** Returns true if a run with this ID exists without a tenant. */
export async function hasRunWithoutTenant(
  { workflow, executor }: RunAccess,
  id: string,
): Promise<boolean> {
  const text = `select 1 as found from hf.job as job where ${HAS_KEY} and ${IS_VISIBLE}`
  return (await executor.query(text, keyOf({ workflow, principal: undefined }, id))).rowCount > 0
}

/** Hashes only what the caller has passed, because defaults can differ between two calls. */
export async function fingerprintOf(
  schema: Schema,
  { passedText, parsed }: SerializedWork,
  salt: string,
): Promise<string> {
  const passed = jsonOf({ text: passedText })
  const hash = holdsSecret(schema, passed, parsed) ? slowFingerprint : fastFingerprint
  return Buffer.from(await hash(passed, passed, salt)).toString('base64')
}

/**
 * Deletes runs whose retention has ended, so that their IDs can be used again. $1 is the name of the
 * workflow's job, $2 is the tenant, and $3 is a JSON array with the IDs of the rows.
 */
export const DELETE_EXPIRED: string = `
  delete from hf.job as job
  where name = $1
    and tenant = $2
    and id in (select json_array_elements_text($3::text::json)::uuid)
    and ${IS_EXPIRED_SQL}
  returning hf.delete_run(id)::text`
