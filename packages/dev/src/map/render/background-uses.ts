/**
 * Describes what the background work of a service adds to one of its edges, for `holdfast explain`.
 */
import { type EdgeOperation, flattenSteps, type Service } from 'holdfast/internal'
import { buildBackgroundWork, findBackgroundCallers, listSteps } from '../background.ts'
import { at } from '../lookup.ts'
import {
  describeCompensationLimits,
  describeLimits,
  effectName,
  formatProtection,
} from './background-label.ts'

/** Returns one line for each saga step, schedule, leader and follower that uses an operation of an edge. */
export function describeBackgroundUses(
  service: Service,
  reference: EdgeOperation,
): readonly string[] {
  const { sagas, leaders } = buildBackgroundWork([service])
  const callee = `${reference.target}.${reference.operation.name}`
  const steps = sagas.flatMap((saga) => {
    // The declared steps identify the edge, which matters if two edges have the same target.
    const declared = flattenSteps(saga.declared.steps)
    return listSteps(saga.steps).flatMap((step, index) => {
      const source = at(declared, index)
      if (source.kind !== 'call') return []
      const name = `${saga.id}/${step.name}`
      if (source.operation === reference)
        return [`step ${name} (${describeLimits(step, saga).join('; ')})`]
      if (source.compensation?.operation !== reference) return []
      return [`compensation of ${name} (${describeCompensationLimits(step, saga).join('; ')})`]
    })
  })
  const others = findBackgroundCallers(service, reference).flatMap(({ kind, name }) => {
    if (kind === 'saga') return []
    if (kind === 'schedule' || kind === 'job') return [`may be called by ${kind} ${name}`]
    if (kind === 'follower') return [`called by follower ${name}`]
    const effects = leaders.find((each) => each.name === name)?.effects ?? []
    return effects
      .filter((each) => effectName(each) === callee)
      .map((each) => `called by leader ${name} (${formatProtection(each)})`)
  })
  return [...steps, ...others]
}
