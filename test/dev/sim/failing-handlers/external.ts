/**
 * A system whose only service calls an external one, from a query and from a subscriber.
 */
import { event, subscribe } from 'holdfast'
import { command, contract, edge, external, query, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const input = z.object({ n: z.int() })

const geo = contract('geo', {
  city: query({ input, output: z.string(), http: { route: 'GET /zip/:n' } }),
})

export const addresses = contract('addresses', {
  city: query({ input, output: z.null() }),
  add: command({ input }),
  added: event({ payload: input }),
})

const toGeo = edge(geo, { deadline: '1s' })
const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const addressesService = service(addresses, database, {
  uses: [toGeo],
  handlers: {
    city: { prepare: (context) => context.call(toGeo.city, context.input), run: () => null },
    add: (context) => context.emit.added(context.input),
  },
})

const labelsService = service(contract('labels', {}), database, {
  uses: [toGeo],
  handlers: {},
  subscriptions: [
    subscribe(addresses.added, {
      prepare: (context) => context.call(toGeo.city, context.event),
      run: () => {},
    }),
  ],
})

export const withProvider = system('app', {
  services: [addressesService, labelsService],
  external: [external(geo)],
})
