/**
 * Runs the operator actions on schedules, jobs, runs and overrides in the first instance of a rig.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import {
  SCHEDULE_OPERATIONS,
  type ScheduleResults,
} from '../../../../src/core/operate/schedules/operations.ts'
import type { AdminOperations } from '../../../../src/core/operate/operation.ts'
import { Parameters } from '../../../../src/core/operate/parameters.ts'
import { serviceContextOf } from '../../../../src/services/host/host.ts'
import {
  OVERRIDE_OPERATIONS,
  type OverrideResults,
} from '../../../../src/core/operate/overrides/operations.ts'
import { JOB_OPERATIONS, type JobResults } from '../../../../src/core/operate/jobs/operations.ts'
import {
  WORKFLOW_OPERATIONS,
  type WorkflowResults,
} from '../../../../src/core/operate/workflows/operations.ts'
import type { JobRig } from '../rig.ts'

type Results = ScheduleResults & OverrideResults & JobResults & WorkflowResults

const OPERATIONS: AdminOperations<Results> = {
  ...SCHEDULE_OPERATIONS,
  ...OVERRIDE_OPERATIONS,
  ...JOB_OPERATIONS,
  ...WORKFLOW_OPERATIONS,
}

/** Runs one action. */
export async function operate<Name extends keyof Results>(
  rig: JobRig,
  name: Name,
  given: Record<string, unknown> = {},
): Promise<Results[Name]> {
  const operation = OPERATIONS[name]
  return operation.run({
    ...serviceContextOf(rig.hosts[0] ?? assert.fail()),
    databases: [rig.db],
    parameters: new Parameters(given, operation.parameters),
    operator: { actor: 'ann', reason: 'a test', entryId: randomUUID() },
    canReadPayloads: true,
  })
}
