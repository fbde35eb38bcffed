/**
 * The console's view of dead letters, leaders and schedules.
 */
import { type OperationResults, parseDateMs } from 'holdfast/internal'
import type {
  DeadLetterGroup,
  DeadLetterPreview,
  DeadLetterSelection,
  Leader,
  Routes,
} from './api.ts'
import type { Sources } from './context.ts'
import { RequestError } from './request-error.ts'
import { lastLeaderChangeAtMs } from './store/entries.ts'
import type { Optional } from './store/filter.ts'
import { findEventRootCause } from './store/logs.ts'

/** Each of these groups costs a request to an instance. */
const EXPLAINED_GROUPS_MAX = 20

/** Returns the dead letters of all services by cause, most frequent first. */
export async function listDeadLetters(
  sources: Sources,
): Promise<Routes['GET /api/dead-letters']['response']> {
  const { system, fleet } = sources
  // With a broker, the consumer stores the dead letters.
  const services = system.services.filter(({ name }) =>
    system.eventEdges.some(({ source, target }) => name === source || name === target),
  )
  const { items, unavailable } = await fleet.gather(services, async (service) =>
    mergeCauses(await fleet.read(service, 'deadLetters.causes')).map((cause) => ({
      service,
      ...cause,
    })),
  )
  const groups = items
    .toSorted((one, other) => other.count - one.count)
    .map(async (group, index): Promise<DeadLetterGroup> => {
      const isExplained =
        index < EXPLAINED_GROUPS_MAX && group.cause.includes('see the service log')
      const oldest = { service: group.service, edge: group.edge, id: group.oldestId }
      return { ...group, rootCause: isExplained ? await readRootCause(sources, oldest) : null }
    })
  return { groups: await Promise.all(groups), unavailable }
}

type Causes = OperationResults['deadLetters.causes']

/** Adds up the causes that several shards have in common. */
function mergeCauses(causes: Causes): Causes {
  const groups = Map.groupBy(causes, ({ edge, event, cause }) => `${edge} ${event} ${cause}`)
  return [...groups.values()].map((group) =>
    group.reduce((a, b) => ({
      ...(a.oldestMs >= b.oldestMs ? a : b),
      count: a.count + b.count,
      keys: a.keys + b.keys,
    })),
  )
}

async function readRootCause(
  sources: Sources,
  letter: DeadLetterSelection,
): Promise<string | null> {
  try {
    return (await previewDeadLetters(sources, letter)).letters[0]?.rootCause ?? null
  } catch (error) {
    // The group is still worth showing.
    if (error instanceof RequestError) return null
    throw error
  }
}

/** Returns what a redrive of the selection would deliver again. */
export async function previewDeadLetters(
  { fleet, storage }: Sources,
  selection: Optional<DeadLetterSelection> & { readonly service: string },
): Promise<DeadLetterPreview> {
  const { count, letters } = await fleet.read(selection.service, 'deadLetters.preview', selection)
  return {
    count,
    letters: letters.map(({ traceparent, ...letter }) => {
      const traceId = /^\w\w-(\w{32})-/.exec(traceparent)?.[1] ?? null
      const subscription = `${letter.edge.split('>')[1]}<${letter.event}`
      const rootCause =
        traceId === null
          ? null
          : findEventRootCause(storage, { traceId, subscription, id: letter.id })
      return { ...letter, traceId, rootCause }
    }),
  }
}

/** Returns the declared leaders and the holders of their leases. */
export async function listLeaders({
  system,
  fleet,
  storage,
}: Sources): Promise<Routes['GET /api/leaders']['response']> {
  const services = system.services.filter(({ leaders }) => leaders.length > 0)
  const { items, unavailable } = await fleet.gather(services, async (service) => {
    const rows = await fleet.read(service, 'leaders.list')
    const declared = services.find(({ name }) => name === service)?.leaders ?? []
    return declared.map(({ name, everyMs, ttlMs }): Leader => {
      const {
        holder = null,
        token = null,
        rounds = 0,
      } = rows.find((row) => row.name === name) ?? {}
      const state = holder === null ? 'vacant' : 'held'
      const changedAtMs = lastLeaderChangeAtMs(storage, `${service}.${name}`)
      return { service, name, state, holder, token, rounds, everyMs, ttlMs, changedAtMs }
    })
  })
  return { leaders: items, unavailable }
}

/** Returns the schedules of all services. */
export async function listSchedules({
  system,
  fleet,
}: Sources): Promise<Routes['GET /api/schedules']['response']> {
  const services = system.services.filter(({ schedules }) => schedules.length > 0)
  const { items, unavailable } = await fleet.gather(services, async (service) =>
    fleet.read(service, 'schedules.list'),
  )
  const schedules = items.map(({ slot, lastSlot, ...schedule }) => ({
    ...schedule,
    nextAtMs: parseDateMs(slot ?? '') ?? null,
    lastAtMs: parseDateMs(lastSlot ?? '') ?? null,
  }))
  return { schedules, unavailable }
}
