/**
 * Describes what the background work of a service adds to one of its edges, for `holdfast explain`.
 */
import { type EdgeOperation, type Service } from 'holdfast/internal'
import { buildBackgroundWork, findBackgroundCallers, listSteps } from '../background.ts'
import { at } from '../lookup.ts'
import {
  describeCompensationLimits,
  describeLimits,
  effectName,
  formatProtection,
} from './background-label.ts'

/** Returns one line for each workflow step, schedule, leader and follower that uses an operation of an edge. */
export function describeBackgroundUses(
  service: Service,
  reference: EdgeOperation,
): readonly string[] {
  const { workflows, leaders } = buildBackgroundWork([service])
  const callee = `${reference.target}.${reference.operation.name}`
  const steps = workflows.flatMap((workflow) => {
    // The declared steps identify the edge, which matters if two edges have the same target.
    const declared = flattenSteps(workflow.declared.steps)
    return listSteps(workflow.steps).flatMap((step, index) => {
      const source = at(declared, index)
      if (source.kind !== 'call') return []
      const name = `${workflow.id}/${step.name}`
      if (source.operation === reference)
        return [`step ${name} (${describeLimits(step, workflow).join('; ')})`]
      if (source.compensation?.operation !== reference) return []
      return [`compensation of ${name} (${describeCompensationLimits(step, workflow).join('; ')})`]
    })
  })
  const others = findBackgroundCallers(service, reference).flatMap(({ kind, name }) => {
    if (kind === 'workflow') return []
    if (kind === 'schedule' || kind === 'job') return [`may be called by ${kind} ${name}`]
    if (kind === 'follower') return [`called by follower ${name}`]
    const effects = leaders.find((each) => each.name === name)?.effects ?? []
    return effects
      .filter((each) => effectName(each) === callee)
      .map((each) => `called by leader ${name} (${formatProtection(each)})`)
  })
  return [...steps, ...others]
}
