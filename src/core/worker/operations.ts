/**
 * Lists the operator actions that every worker has.
 */
import { DEAD_LETTER_OPERATIONS, type DeadLetterResults } from '../operate/events/operations.ts'
import { OVERRIDE_OPERATIONS, type OverrideResults } from '../operate/overrides/operations.ts'
import { TENANT_OPERATIONS, type TenantResults } from '../operate/erasure/tenant-operations.ts'
import { JOB_OPERATIONS, type JobResults } from '../operate/jobs/operations.ts'
import { OVERVIEW_OPERATIONS, type OverviewResults } from '../operate/overview/operations.ts'
import {
  SUBSCRIPTION_OPERATIONS,
  type SubscriptionResults,
} from '../operate/overview/subscriptions.ts'
import { SCHEDULE_OPERATIONS, type ScheduleResults } from '../operate/schedules/operations.ts'
import { WORKFLOW_OPERATIONS, type WorkflowResults } from '../operate/workflows/operations.ts'
import { AUDIT_ENTRIES_MAX, type AuditEntry, readAudit } from '../db/audit.ts'
import { read } from '../operate/operation.ts'
import type { TableSet } from '../runtime/table-set.ts'
import type { OperationGroup } from '../operate/registry.ts'
import { listWorkTables, WORKFLOW_TABLES } from '../workflows/table-set.ts'
import { JOB_TABLES } from '../jobs/table-set.ts'
import { withStoredNames } from '../operate/workflows/stored-names.ts'

/** The result of each of these operations, by its name. */
export type WorkResults = DeadLetterResults &
  OverrideResults &
  JobResults &
  OverviewResults &
  ScheduleResults &
  SubscriptionResults &
  TenantResults &
  WorkflowResults & { 'audit.list': readonly AuditEntry[] }

const LIST_AUDIT = read(['sinceMs', 'after', 'text', 'limit'], async ({ databases, parameters }) =>
  readAudit(databases, parameters.number('sinceMs', 0, 1e14) ?? 0, {
    after: parameters.optionalText('after'),
    text: parameters.optionalText('text'),
    limit: Math.floor(parameters.number('limit', 1, AUDIT_ENTRIES_MAX) ?? AUDIT_ENTRIES_MAX),
  }),
)

function tablesOf(set: TableSet): NonNullable<OperationGroup['tables']> {
  return { name: set.name, isNeededBy: ({ work }) => listWorkTables(work).includes(set) }
}

/** The operations on dead letters, subscriptions, overrides, tenants, the audit log, jobs, schedules and workflows. */
export const WORK_OPERATIONS: readonly OperationGroup[] = [
  {
    operations: {
      ...DEAD_LETTER_OPERATIONS,
      ...SUBSCRIPTION_OPERATIONS,
      'audit.list': LIST_AUDIT,
      ...OVERRIDE_OPERATIONS,
      ...TENANT_OPERATIONS,
    },
  },
  {
    operations: { ...JOB_OPERATIONS, ...SCHEDULE_OPERATIONS, ...OVERVIEW_OPERATIONS },
    tables: tablesOf(JOB_TABLES),
  },
  { operations: withStoredNames(WORKFLOW_OPERATIONS), tables: tablesOf(WORKFLOW_TABLES) },
]
