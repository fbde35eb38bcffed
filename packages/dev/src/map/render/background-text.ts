/**
 * Text renderer for workflows, schedules and leaders.
 */
import type {
  FollowerNode,
  JobNode,
  LeaderNode,
  ProjectionNode,
  WorkflowNode,
  ScheduleNode,
  StepNode,
} from '../background.ts'
import {
  describeAction,
  describeCompensation,
  describeCompensationLimits,
  describeJob,
  describeLeader,
  describeLimits,
  describeWorkflow,
  describeSchedule,
  effectName,
  formatCron,
  formatFollower,
  formatProjection,
  formatProtection,
  formatStepName,
} from './background-label.ts'
import { type Paint, plain, type Row, table } from './text-table.ts'

/** Renders a workflow as a heading and one line for each step and compensation. */
export function renderWorkflowText(
  workflow: WorkflowNode,
  paint: Paint = plain,
): readonly string[] {
  const rows = stepRows(workflow.steps, '', { workflow, paint })
  const heading = `${workflow.id}  ${paint('faint', describeWorkflow(workflow).join('; '))}`
  return [heading, ...table(rows).map((line) => `  ${line}`)]
}

/** Renders one line for each job. */
export function renderJobs(all: readonly JobNode[], paint: Paint): readonly string[] {
  return table(all.map((each) => [{ text: each.id }, ...faintCell(describeJob(each), paint)]))
}

/** Renders one line for each schedule. */
export function renderSchedules(all: readonly ScheduleNode[], paint: Paint): readonly string[] {
  return table(
    all.map((each) => [
      { text: each.id },
      { text: formatCron(each) },
      ...faintCell(describeSchedule(each), paint),
    ]),
  )
}

/** Renders one line for each version of a projection. */
export function renderProjections(all: readonly ProjectionNode[]): readonly string[] {
  return table(all.map((each) => [{ text: each.id }, { text: formatProjection(each) }]))
}

/** Renders one line for each follower. */
export function renderFollowers(all: readonly FollowerNode[]): readonly string[] {
  return table(all.map((each) => [{ text: each.id }, { text: formatFollower(each) }]))
}

/** Renders a leader as a heading and one line for each effect. */
export function renderLeader(leader: LeaderNode, paint: Paint): readonly string[] {
  const rows = leader.effects.map((effect): Row => {
    const tone = effect.protection === 'unprotected' ? 'warning' : 'faint'
    return [
      { text: effectName(effect) },
      { text: formatProtection(effect), paint: (text) => paint(tone, text) },
    ]
  })
  const heading = `${leader.id}  ${paint('faint', describeLeader(leader).join('; '))}`
  return [heading, ...table(rows).map((line) => `  ${line}`)]
}

interface Context {
  readonly workflow: WorkflowNode
  readonly paint: Paint
}

/** Numbers nested steps `2.1`, `2.2`, and those of parallel branches `2a.1`, `2b.1`. */
function stepRows(steps: readonly StepNode[], prefix: string, context: Context): readonly Row[] {
  return steps.flatMap((step, index) => {
    const number = `${prefix}${index + 1}`
    const branches = 'branches' in step ? step.branches : []
    const nested = branches.flatMap((branch, position) => {
      const letter = step.kind === 'parallel' ? String.fromCodePoint(97 + position) : ''
      return stepRows(branch, `  ${number}${letter}.`, context)
    })
    return [...ownRows(step, number, context), ...nested]
  })
}

function ownRows(step: StepNode, number: string, { workflow, paint }: Context): readonly Row[] {
  const tone = step.kind === 'wait' ? 'event' : 'call'
  const row: Row = [
    { text: `${number} ${formatStepName(step)}` },
    { text: describeAction(step), paint: (text) => paint(tone, text) },
    ...faintCell(describeLimits(step, workflow), paint),
  ]
  const compensation = describeCompensation(step)
  if (compensation === undefined) return [row]
  const limits = faintCell(describeCompensationLimits(step, workflow), paint)
  return [row, [{ text: '' }, { text: `compensate: ${compensation}` }, ...limits]]
}

function faintCell(parts: readonly string[], paint: Paint): Row {
  if (parts.length === 0) return []
  return [{ text: parts.join('; '), paint: (text) => paint('faint', text) }]
}
