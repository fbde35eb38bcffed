/**
 * Describes what the background work of a service adds to one of its edges, for `holdfast explain`.
 */
import { type EdgeOperation, type Service } from 'holdfast/internal'
import { buildBackgroundWork, findBackgroundCallers } from '../background.ts'
import { effectName, formatProtection } from './background-label.ts'

/** Returns one line for each job, workflow, schedule, leader and follower that uses an operation of an edge. */
export function describeBackgroundUses(
  service: Service,
  reference: EdgeOperation,
): readonly string[] {
  const { leaders } = buildBackgroundWork([service])
  const callee = `${reference.target}.${reference.operation.name}`
  return findBackgroundCallers(service, reference).flatMap(({ kind, name }) => {
    if (kind === 'follower') return [`called by follower ${name}`]
    if (kind !== 'leader') return [`may be called by ${kind} ${name}`]
    const effects = leaders.find((each) => each.name === name)?.effects ?? []
    return effects
      .filter((each) => effectName(each) === callee)
      .map((each) => `called by leader ${name} (${formatProtection(each)})`)
  })
}
