/**
 * The types of the console's routes for workflows.
 */
import type { WorkResults as Results } from '../../core/worker/operations.ts'
import type { TimelineStep } from '../../core/operate/workflows/timeline.ts'
import type { Change, ChangeResult, InService, Paging, Revised, Route } from './conventions.ts'
import type { ListCounts, ListFilter, WorkList } from './jobs.ts'

/** The parameters and the response of each route. */
export interface WorkflowRoutes {
  'GET /api/workflows': Route<WorkflowQuery, WorkList<WorkflowSummary>>
  'GET /api/workflows/counts': Route<ListFilter, ListCounts>
  'GET /api/workflow': Route<WorkflowRef & StepPaging, WorkflowDetails>
  'POST /api/workflow/retry': Route<RunRepair, RepairPlan>
  'POST /api/workflow/abandon': Route<WorkflowRef & Change, ChangeResult>
  'POST /api/workflow/cancel': Route<WorkflowRef & Change, ChangeResult>
}

/** Identifies one run. */
export interface WorkflowRef {
  readonly service: string
  readonly name: string
  readonly id: string
}

/** Selects a page of a run's steps. */
export interface StepPaging {
  /** The `olderBefore` of the previous page. @defaultValue the latest page */
  readonly before?: number | string | undefined
}

/** The options are those of `holdfast workflows retry`. `result` is JSON text. */
export interface RunRepair extends WorkflowRef, Change, Revised {
  readonly assume?: 'succeeded' | 'failed'
  readonly step?: string
  readonly correct?: string
  readonly result?: string
  readonly repeat?: readonly string[]
  readonly allow?: readonly string[]
  readonly dryRun?: boolean
}

/** What a repair has done, or would do. */
export interface RepairPlan extends ChangeResult, Revised {
  /** One for each step, and then the notes. */
  readonly lines: string[]
  /** What the operator has to add to `allow`. Only a dry run has any. */
  readonly risks: readonly { readonly risk: string; readonly problem: string }[]
}

/** `unmatched` means that events have arrived for a run that has not started. */
export type WorkflowStatus = WorkflowSummary['status']

/** Runs are listed by start time, newest first. */
export interface WorkflowQuery extends ListFilter, Paging {
  readonly id?: string
  readonly status?: WorkflowStatus | 'unfinished'
}

/** One line of a list of runs. */
export type WorkflowSummary = Results['workflows.list'][number] & InService

type StoredRun = Results['workflows.show']

/** A run with its timeline and its audit entries. Long results of steps and payloads of events are cut off. */
export interface WorkflowDetails
  extends
    WorkflowSummary,
    Pick<
      StoredRun,
      | 'waitsFor'
      | 'history'
      | 'pendingEvents'
      | 'cycle'
      | 'canDismiss'
      | 'isDismissed'
      | 'isPaged'
      | 'olderBefore'
    > {
  /** Where the run stands, and what is left of its steps. It has no payloads. */
  readonly explanation: string
  /** Why it has stopped going forward, or else the request for a cancellation that has not stopped it. */
  readonly cause: string | null
  readonly timeline: readonly WorkflowStep[]
  readonly canCancel: boolean
  /** The input and the result, or `null` if they are hidden or erased. */
  readonly payloads: { readonly input: unknown; readonly result?: unknown } | null
  readonly parent: { readonly name: string; readonly id: string } | null
  readonly traceIds: string[]
  readonly audit: readonly {
    readonly atMs: number
    readonly action: string
    readonly actor: string
    readonly reason: string
  }[]
}

/** A step that has begun, or its compensation. */
export type WorkflowStep = TimelineStep
