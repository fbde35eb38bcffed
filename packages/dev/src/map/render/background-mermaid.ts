/**
 * Mermaid renderer for workflows, schedules and leaders.
 *
 * Node ids are generated, because these names can contain characters that an id cannot.
 */
import type { BackgroundWork } from '../background.ts'
import {
  describeJob,
  describeWorkflow,
  effectName,
  formatCron,
  formatFollower,
  formatProjection,
  formatProtection,
  formatPublicCalls,
} from './background-label.ts'

/** Returns the lines that attach the background work to the services of a flowchart. */
export function backgroundLines({
  jobs,
  workflows,
  schedules,
  leaders,
  projections,
  followers,
  publicCalls,
}: BackgroundWork): readonly string[] {
  return [
    ...workflows.map((each, index) => {
      const text = label([`workflow ${each.name}`, ...describeWorkflow(each)])
      return `g_${index}[[${text}]] --- s_${each.service}`
    }),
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
    ...publicCalls.map((each, index) => {
      return `s_${each.service} --> u_${index}([${label([each.name, formatPublicCalls(each)])}])`
    }),
  ].map(indent)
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
