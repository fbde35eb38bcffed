/**
 * The SQL with which the simulator cancels runs. It waits for them and retries them as it does jobs.
 */
import { isHeldSql } from '../db/bucket-fence.ts'
import { WORKFLOW_JOB_PREFIX } from '../model/jobs/job.ts'
import { cancelSql, STEP_KEYS_SQL } from './tree.ts'

/** Cancels the run of the workflow `$1` with the ID `$2` for the reason `$3`, unless it has passed its pivot. */
export const SIMULATED_CANCEL_SQL: string = `
  update hf.job as job
  set ${cancelSql('$3')}
  where name = '${WORKFLOW_JOB_PREFIX}' || $1::text
    and run_id = $2
    and expires_at is null
    and checkpoint->>'pivot' is distinct from 'passed'
    and ${isHeldSql()}
  -- A descendant may reach a pivot before the worker stops it.
  returning case when exists (${STEP_KEYS_SQL}) then 'sent' else checkpoint->>'pivot' end as pivot`
