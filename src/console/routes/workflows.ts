/**
 * The console's routes for workflows.
 */
import { parseExactJson } from '../../core/base/exact-json.ts'
import { TIME_RANGE } from '../../core/operate/search/operations.ts'
import {
  CANCEL_MESSAGES,
  describeAbandonedSteps,
  describeCause,
  explainRun,
} from '../../core/operate/workflows/explanations.ts'
import { describeRepair } from '../../core/operate/repairs/repair-report.ts'
import { timelineOf } from '../../core/operate/workflows/timeline.ts'
import type { Parameters } from '../../core/operate/parameters.ts'
import type {
  WorkflowDetails,
  WorkflowRoutes,
  WorkflowStep,
  WorkflowSummary,
} from '../api/workflows.ts'
import type { RouteContext } from '../context.ts'
import { type FieldMasks, keepCode } from '../redaction.ts'
import { assertRevision, change, GATHERED, type Handlers, PAGING } from '../route.ts'
import { countsRoute, listNewest } from '../work-lists.ts'
import { ATTEMPT, WAIT_REASON } from './jobs.ts'

/** A page polls the run, and each of its steps can have a result of 1 MiB. */
const VALUE_CHARS_MAX = 5_000

const WORKFLOW = ['service', 'name', 'id']

/** What every user sees of a run. */
export const RUN_SUMMARY: FieldMasks<WorkflowSummary> = {
  service: 'show',
  name: 'show',
  id: 'show',
  status: 'show',
  steps: 'show',
  progress: 'hide',
  error: keepCode,
  failureReason: 'show',
  remark: 'show',
  tenant: 'show',
  traceId: 'show',
  cursor: 'show',
  key: 'hide',
  inputPreview: 'hide',
}

const STEP: FieldMasks<WorkflowStep> = {
  name: 'show',
  kind: 'show',
  action: 'show',
  status: 'show',
  effect: 'show',
  effectText: 'show',
  event: 'show',
  result: 'hide',
  note: keepCode,
  setback: { error: keepCode, code: 'show' },
  history: ATTEMPT,
  children: {
    step: 'show',
    items: {
      name: 'show',
      tenant: 'show',
      id: 'show',
      status: 'show',
      effect: 'show',
      effectText: 'show',
      error: keepCode,
    },
  },
}

/** The handlers by route. */
export const WORKFLOW_ROUTES: Handlers<WorkflowRoutes> = {
  'GET /api/workflows': {
    permission: 'view',
    parameters: [...PAGING, ...WORKFLOW, 'status', 'tenant', ...TIME_RANGE],
    payloadParameters: ['error'],
    withoutPayloads: { ...GATHERED, items: RUN_SUMMARY, next: 'show', names: 'show' },
    run: async (context, given) => ({
      ...(await listNewest(context, given, (service, query) =>
        context.read(service, 'workflows.search', query),
      )),
      names: context.application.works.flatMap(({ jobs }) =>
        jobs.flatMap((job) => job.workflow ?? []),
      ),
    }),
  },
  'GET /api/workflows/counts': countsRoute('workflows.counts'),
  'GET /api/workflow': {
    permission: 'view',
    parameters: [...WORKFLOW, 'before'],
    withoutPayloads: {
      ...RUN_SUMMARY,
      explanation: 'show',
      cause: keepCode,
      waitsFor: WAIT_REASON,
      timeline: STEP,
      history: ATTEMPT,
      pendingEvents: { type: 'show', payload: 'hide' },
      payloads: 'hide',
      parent: { name: 'show', id: 'show' },
      traceIds: 'show',
      audit: { action: 'hide', actor: 'show', reason: 'show' },
    },
    run: showWorkflow,
  },
  'POST /api/workflow/retry': repairRoute(),
  'POST /api/workflow/abandon': {
    permission: 'change',
    parameters: [...WORKFLOW, 'reason'],
    withoutPayloads: { message: 'show' },
    run: async (context, given) => {
      const { steps } = await change(context, given, 'workflows.abandon')
      const parts = ['The run was abandoned, with any children.', describeAbandonedSteps(steps)]
      return { message: parts.filter(Boolean).join(' ') }
    },
  },
  'POST /api/workflow/cancel': {
    permission: 'change',
    parameters: [...WORKFLOW, 'reason'],
    withoutPayloads: { message: 'show' },
    run: async (context, given) => ({
      message: CANCEL_MESSAGES[await change(context, given, 'workflows.cancel')],
    }),
  },
}

function repairRoute(): Handlers<WorkflowRoutes>['POST /api/workflow/retry'] {
  return {
    permission: 'change',
    parameters: [
      ...WORKFLOW,
      'assume',
      'step',
      'result',
      'repeat',
      'allow',
      'dryRun',
      'revision',
      'reason',
    ],
    // The report of a correction quotes the old result.
    payloadParameters: ['correct'],
    withoutPayloads: {
      message: 'show',
      revision: 'show',
      lines: 'show',
      risks: { risk: 'show', problem: 'show' },
    },
    run: async (context, given) => {
      assertRevision(given)
      const isDryRun = given.flag('dryRun') === true
      const preview = isDryRun && { listRisks: true, reason: 'A preview' }
      const parameters = { ...given.all(), ...preview }
      const report = await context.change(given.text('service'), 'workflows.retry', parameters)
      const message = isDryRun ? 'Nothing was changed.' : 'The run continues.'
      const { revision, risks = [] } = report
      return { message, revision, lines: describeRepair(report), risks }
    },
  }
}

/** Returns one run with a page of the steps of its current cycle. */
async function showWorkflow(
  { read, observed }: RouteContext,
  given: Parameters,
): Promise<WorkflowDetails> {
  const [service, name, id] = [given.text('service'), given.text('name'), given.text('id')]
  const run = await read(service, 'workflows.show', { name, id, before: given.number('before') })
  const {
    input,
    result,
    failure: _failure,
    cancelReason,
    entries: _entries,
    children: _children,
    childEffects: _childEffects,
    pivot: _pivot,
    phase,
    ...rest
  } = run
  return {
    ...rest,
    service,
    explanation: explainRun(run),
    cause: describeCause(run),
    timeline: timelineOf(run).map((step) =>
      Object.assign(step, { result: step.result && shorten(step.result) }),
    ),
    pendingEvents: run.pendingEvents.map((each) =>
      Object.assign(each, { payload: shorten(each.payload) }),
    ),
    // After its pivot, a run can still be stopped before its next cycle.
    canCancel: phase === 'running' && cancelReason === null,
    payloads:
      input === null && !result
        ? null
        : {
            input: parseExactJson(input ?? 'null'),
            ...(result && { result: parseExactJson(result) }),
          },
    // A span has the ID without its tenant.
    traceIds: observed?.findWorkflowTraceIds(service, name, id.replace(/^@[^/]*\//, '')) ?? [],
  }
}

function shorten(text: string): string {
  if (text.length <= VALUE_CHARS_MAX) return text
  return `${text.slice(0, VALUE_CHARS_MAX)}… (holdfast workflows show --json has all of it)`
}
