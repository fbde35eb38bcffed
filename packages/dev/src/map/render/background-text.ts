/**
 * Text renderer for workflows, schedules and leaders.
 */
import type {
  FollowerNode,
  JobNode,
  LeaderNode,
  ProjectionNode,
  PublicCallNode,
  WorkflowNode,
  ScheduleNode,
} from '../background.ts'
import {
  describeJob,
  describeLeader,
  describeWorkflow,
  describeSchedule,
  effectName,
  formatCron,
  formatFollower,
  formatProjection,
  formatProtection,
  formatPublicCalls,
} from './background-label.ts'
import { type Paint, type Row, table } from './text-table.ts'

/** Renders one line for each workflow. */
export function renderWorkflows(all: readonly WorkflowNode[], paint: Paint): readonly string[] {
  return table(all.map((each) => [{ text: each.id }, ...faintCell(describeWorkflow(each), paint)]))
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

/** Renders one line for each `safeFetch`. */
export function renderPublicCalls(all: readonly PublicCallNode[]): readonly string[] {
  return table(all.map((each) => [{ text: each.id }, { text: formatPublicCalls(each) }]))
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

function faintCell(parts: readonly string[], paint: Paint): Row {
  if (parts.length === 0) return []
  return [{ text: parts.join('; '), paint: (text) => paint('faint', text) }]
}
