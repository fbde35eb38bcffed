/**
 * Describes workflow faults and workflow changes for failure reports, replays and diagrams.
 */
import type { TelemetryEvent } from 'holdfast/internal'
import type { TraceStep } from '../../kernel/trace.ts'

type WorkflowEvent = Extract<TelemetryEvent, { readonly type: 'workflow' }>

const WORKFLOW_FAULT = /^(workflow-[a-z-]+):([^/]+)\/([^ #]+) ?([^#]*)#\d+$/

/** Describes a fault that was directed at a workflow, or returns `undefined` for any other fault. */
export function describeWorkflowFault(fault: string): string | undefined {
  const [, kind = '', workflow, name, detail = ''] = WORKFLOW_FAULT.exec(fault) ?? []
  const step = `step '${name}' of workflow ${workflow}`
  const subject = detail.endsWith('compensation') ? `the compensation of ${step}` : step
  switch (kind) {
    case 'workflow-refusal':
      return `${step} received the business error ${detail}`
    case 'workflow-response-loss':
      return `the result of one attempt of ${subject} was lost`
    case 'workflow-crash':
      return `the process crashed ${detail.split(' ', 1)[0]} ${subject}`
    case 'workflow-cancel':
      return `workflow ${workflow} was canceled at step '${name}'`
    case 'workflow-late-call':
      return `the call of ${step} was held back until its compensation`
    default:
      return undefined
  }
}

/** Describes a workflow's telemetry event in the trace, such as `checkout o1: reserve step-started`. */
export function describeWorkflowChange({
  workflow,
  id,
  change,
  step,
  detail,
}: WorkflowEvent): string {
  const subject = step === undefined ? change : `${step} ${change.replace(/^step-/, '')}`
  return `${subject} (${workflow} ${id})${detail === undefined ? '' : `: ${detail}`}`
}

/** Lists the steps that a workflow ran and undid, if the failure needs a fault that was directed at it. */
export function summarizeWorkflow(
  faults: readonly string[],
  steps: readonly TraceStep[],
): string | undefined {
  const fault = faults.findLast((each) => WORKFLOW_FAULT.test(each))
  if (fault === undefined) return undefined
  const [, , name = ''] = WORKFLOW_FAULT.exec(fault) ?? []
  const ordinal = Number(fault.slice(fault.lastIndexOf('#') + 1))
  const changes = steps
    .flatMap(({ info }) => (info?.telemetry?.type === 'workflow' ? info.telemetry : []))
    .filter(({ workflow, change }) => name.endsWith(`:${workflow}`) && !change.startsWith('event-'))
  const id = [...new Set(changes.map((each) => each.id))][ordinal]
  const list = (change: string): string =>
    changes
      .filter((each) => each.id === id && each.change === change)
      .map(({ step }) => step)
      .join(', ') || 'no step'
  return `Workflow ${name} ${id} completed ${list('step-completed')}, and compensated ${list('step-compensated')}.`
}
