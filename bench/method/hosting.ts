/**
 * The services of one system in this process, each on a PostgreSQL database of its own, and joined by HTTP as they
 * are in production.
 */
import { connectPostgres, httpNetwork, nodeWorld } from '#adapters'
import { hostService, type ServiceHost } from '#host'
import type { Service, System } from '#model'
import type { Observe } from '#observe'

/** What all of them have in common. */
interface Hosting {
  readonly system: System
  readonly sessionsMax: number
  /** Hears the id of each event whose effect was committed, once. */
  readonly onConsumed: (id: string) => void
}

/** Starts one of them, with the URL of its database and the SQL that makes its tables. */
type StartService = (service: Service, url: string, tables: string) => Promise<ServiceHost>

/** Who subscribes gets a port. What goes wrong is printed: a figure that has it within is worth nothing. */
export function hosting({ system, sessionsMax, onConsumed }: Hosting): StartService {
  const world = nodeWorld(httpNetwork())
  const origins = new Map<string, string>()
  const observe: Observe = (fact) => {
    if (fact.fact === 'consumed' && !fact.duplicate) onConsumed(fact.id)
    if (fact.fact === 'failed' || fact.fact === 'undelivered') console.error(fact)
  }
  return async (service, url, tables) => {
    const host = hostService({
      service,
      system,
      world,
      connections: connectPostgres({ url, sessionsMax }),
      migrations: [{ number: 1, name: 'tables', sql: tables }],
      resolve: (name) => origins.get(name) ?? '',
      observe,
    })
    await host.start()
    if (service.subscriptions.length > 0) {
      const { origin } = await world.network.listen({ host: '127.0.0.1', port: 0 }, host.handle)
      origins.set(service.name, origin)
    }
    return host
  }
}
