/**
 * The console's view of dead letters, leaders and schedules.
 */
import { parseDateMs } from 'holdfast/internal'
import type { DeadLetterPreview, DeadLetterSelection, Leader, Routes } from './api.ts'
import type { Sources } from './context.ts'
import { lastLeaderChangeAtMs } from './store/entries.ts'
import type { Optional } from './store/filter.ts'

/** Returns the dead letters of all services by cause, most frequent first. */
export async function listDeadLetters({
  system,
  fleet,
}: Sources): Promise<Routes['GET /api/dead-letters']['response']> {
  // With a broker, the consumer stores the dead letters.
  const services = system.services.filter(({ name }) =>
    system.eventEdges.some(({ source, target }) => name === source || name === target),
  )
  const { items, unavailable } = await fleet.gather(services, async (service) =>
    (await fleet.read(service, 'deadLetters.causes')).map((cause) => ({ service, ...cause })),
  )
  return { groups: items.toSorted((one, other) => other.count - one.count), unavailable }
}

/** Returns what a redrive of the selection would deliver again. */
export async function previewDeadLetters(
  { fleet }: Sources,
  selection: Optional<DeadLetterSelection> & { readonly service: string },
): Promise<DeadLetterPreview> {
  const { count, letters } = await fleet.read(selection.service, 'deadLetters.preview', selection)
  return {
    count,
    letters: letters.map(({ traceparent, ...letter }) => ({
      ...letter,
      traceId: /^\w\w-(\w{32})-/.exec(traceparent)?.[1] ?? null,
    })),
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
  const schedules = items.map(({ nextAt, lastSlot, ...schedule }) => ({
    ...schedule,
    nextAtMs: parseDateMs(nextAt ?? '') ?? null,
    lastAtMs: parseDateMs(lastSlot ?? '') ?? null,
  }))
  return { schedules, unavailable }
}
