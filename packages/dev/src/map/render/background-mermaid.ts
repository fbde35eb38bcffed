/**
 * Mermaid renderer for workflows, schedules and leaders.
 *
 * Node ids are generated, because these names can contain characters that an id cannot.
 */
import type { BackgroundWork, WorkflowNode, StepNode } from '../background.ts'
import {
  describeAction,
  describeCompensation,
  describeJob,
  describeLimits,
  effectName,
  formatCron,
  formatFollower,
  formatProjection,
  formatProtection,
  formatStepName,
} from './background-label.ts'

/** Returns the lines that attach the background work to the services of a flowchart. */
export function backgroundLines({
  jobs,
  workflows,
  schedules,
  leaders,
  projections,
  followers,
}: BackgroundWork): readonly string[] {
  return [
    ...workflows.flatMap((workflow, index) => [
      ...workflowLines(workflow, `g_${index}`),
      `s_${workflow.service} --- g_${index}`,
    ]),
    ...jobs.map((each, index) => {
      const text = label([`job ${each.name}`, ...describeJob(each)])
      return `j_${index}[[${text}]] --- s_${each.service}`
    }),
    ...schedules.map((each, index) => {
      const text = label([`schedule ${each.name}`, formatCron(each)])
      return `c_${index}>${text}] --- s_${each.service}`
    }),
    ...leaders.map(({ name, service, effects }, index) => {
      const lines = effects.map((each) => `${effectName(each)}: ${formatProtection(each)}`)
      return `l_${index}[/${label([`leader ${name}`, ...lines])}/] --- s_${service}`
    }),
    ...projections.map((each, index) => {
      const text = label([`projection ${each.name} v${each.version}`, formatProjection(each)])
      return `p_${index}[(${text})] --- s_${each.service}`
    }),
    ...followers.map((each, index) => {
      const text = label([`follower ${each.name}`, formatFollower(each)])
      return `f_${index}[(${text})] --- s_${each.service}`
    }),
  ].map(indent)
}

/** Renders one workflow as a Mermaid flowchart. */
export function renderWorkflowMermaid(workflow: WorkflowNode): string {
  return ['flowchart TB', ...workflowLines(workflow, 'g').map(indent), ''].join('\n')
}

function workflowLines(workflow: WorkflowNode, id: string): readonly string[] {
  const mark = workflow.declared.repeatWhile === undefined ? '' : ' (repeats)'
  return subgraph(
    id,
    `workflow ${workflow.name}${mark}`,
    sequenceLines(workflow.steps, id, workflow),
  )
}

function sequenceLines(
  steps: readonly StepNode[],
  id: string,
  workflow: WorkflowNode,
): readonly string[] {
  const order = steps.map((_, index) => `${id}_${index}`).join(' --> ')
  return [
    ...steps.flatMap((step, index) => stepLines(step, `${id}_${index}`, workflow)),
    ...(steps.length > 1 ? [order] : []),
  ]
}

function stepLines(step: StepNode, id: string, workflow: WorkflowNode): readonly string[] {
  if ('branches' in step) {
    const body = step.branches.flatMap((each, index) =>
      sequenceLines(each, `${id}_${index}`, workflow),
    )
    return subgraph(id, `${formatStepName(step)}: ${describeAction(step)}`, body)
  }
  const text = label([
    formatStepName(step),
    describeAction(step),
    ...describeLimits(step, workflow),
  ])
  const isWaiting = step.kind === 'wait' || step.kind === 'sleep'
  const node = step.phase === 'pivot' ? `{{${text}}}` : isWaiting ? `([${text}])` : `[${text}]`
  const compensation = describeCompensation(step)
  if (compensation === undefined) return [id + node]
  return [id + node, `${id} -. "compensate" .-> ${id}_c(${label([compensation])})`]
}

function subgraph(id: string, title: string, body: readonly string[]): readonly string[] {
  return [`subgraph ${id} [${label([title])}]`, ...['direction TB', ...body].map(indent), 'end']
}

/** Mermaid reads labels as Markdown, so the characters of a cron expression need entity codes. */
function label(lines: readonly string[]): string {
  const escaped = lines.map((line) =>
    line.replaceAll(/[*_#"]/g, (each) => `#${each.codePointAt(0)};`),
  )
  return `"${escaped.join('<br/>')}"`
}

function indent(line: string): string {
  return `  ${line}`
}
