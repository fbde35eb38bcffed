/**
 * Produces the `Work` of a service, which is all that the core knows about it.
 */
import type { System } from '../model/system.ts'
import type { Service } from '../model/service.ts'
import { type Application, sharesTables, type Work } from '../../core/runtime/work.ts'
import { receiptsOf } from './receipts.ts'
import { isForeign } from '../model/foreign-service.ts'
import { edgeOperations } from '../../calls/model/edge.ts'
import { objectivesCountedBy } from '../metrics/objective-events.ts'
import { listOtherTargets } from './override-targets.ts'
import type { Event, NamedOperation } from '../../core/model/event.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'

/** Returns what the worker of a service runs. */
export function workOf(system: System, service: Service): Work {
  const { name, db, jobs, workflows, schedules, subscriptions, dependencies, contract } = service
  const receipts = receiptsOf(system, name)
  return {
    name,
    db,
    jobs,
    workflows,
    schedules,
    subscriptions,
    dependencies,
    events: contract,
    eventEdges: system.eventEdges,
    subscribers: listSubscribers(system),
    untrustedProducers: system.external.filter((each) => !isForeign(each)).map((each) => each.name),
    callable: service.uses.flatMap(edgeOperations),
    lagObjectives: objectivesCountedBy(system, name).filter((each) => each.kind === 'lag'),
    ...(receipts && { receipts }),
    assertMayEmit: (event) => assertMayEmit(system, service, event),
    otherTargets: () => listOtherTargets(system, service),
  }
}

/** Returns the work of all services of a system. */
export function applicationOf(system: System): Application {
  return { name: system.name, works: system.services.map((each) => workOf(system, each)) }
}

function listSubscribers({ services, external }: System): Work['subscribers'] {
  return new Map([
    ...external.map((each) => toSubscriber(each, [])),
    ...services.map((each) => toSubscriber(each, each.subscriptions)),
  ])
}

function toSubscriber(
  { name, contract }: Pick<Service, 'name' | 'contract'>,
  subscriptions: Service['subscriptions'],
) {
  const acceptsPrincipal = contract['~contract'].principal !== undefined
  return [name, { subscriptions, acceptsPrincipal }] as const
}

function assertMayEmit(system: System, service: Service, event: NamedOperation<Event>): void {
  const type = `${event.contract}.${event.name}`
  // Subscribers would otherwise receive an event that is missing from the stream's history.
  const stream = service.streams.find(({ events }) => events.includes(event))
  if (stream !== undefined)
    throw new HoldfastError('HF_EVENT_INVALID', {
      detail: `${type} belongs to the stream '${stream.name}', so it cannot be emitted. Use \`streams.append\``,
    })
  if (event.contract === service.name && event.name in service.contract['~contract'].operations)
    return
  const members = [...system.services, ...system.external]
  if (sharesTables(service) && !members.some(({ name }) => name === event.contract)) return
  throw new HoldfastError('HF_EVENT_INVALID', {
    detail: `service '${service.name}' cannot emit ${type}, because its subscribers do not read this service's tables`,
    fix: "Declare the event in the service's own contract.",
  })
}
