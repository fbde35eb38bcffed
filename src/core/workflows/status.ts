/**
 * Derives the status of a run from its row (ADR 0140).
 *
 * The engine decides by a run's phase, which changes only when its journal does. Users see its status, which also
 * says what an unfinished run is doing at the moment.
 */
import { IS_COMPENSATED_SQL, IS_RETRYING_SQL } from '../jobs/failures.ts'
import type { WorkflowStatus } from '../model/workflows/workflow-client.ts'
import { IS_PARKED_SQL } from './parking.ts'

/** Whether a run goes forward (`running`) or backward (`compensating`), or how it has ended. */
export type RunPhase = Exclude<WorkflowStatus, 'ready' | 'waiting' | 'retrying' | 'parked'>

/**
 * The SQL for a `RunPhase`, or for `unmatched`. The first branch also covers ordinary jobs, whose checkpoints
 * hold application data on which JSON operators can fail (stored-json-gets-no-operators in `stored-json.ts`).
 */
export const PHASE_SQL: string = `(case
  when status = 'unmatched' or run_id is null then status
  when is_canceled then 'abandoned'
  when ${IS_COMPENSATED_SQL} then 'compensated'
  when status = 'completed' then case when error is null then 'completed' else 'failed' end
  when checkpoint->'failure' is null then 'running'
  else 'compensating'
end)`

/** The SQL for the `WorkflowStatus` of a run, or for `unmatched`. */
export const RUN_STATUS_SQL: string = `(case
  when is_canceled or status in ('unmatched', 'completed', 'failed') then ${PHASE_SQL}
  when ${IS_PARKED_SQL} then 'parked'
  when ${IS_RETRYING_SQL} then 'retrying'
  when checkpoint->'failure' is not null then 'compensating'
  when status in ('ready', 'running') then status
  else 'waiting'
end)`
