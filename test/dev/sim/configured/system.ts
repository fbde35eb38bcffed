/**
 * A service whose query reports its configuration and the state of a dependency.
 */
import { configuration, dependency } from 'holdfast'
import { contract, query, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

export const probe = contract('probe', {
  look: query({
    input: z.object({}),
    output: z.object({ count: z.int(), path: z.string(), fee: z.int() }),
  }),
})

const settings = configuration(
  'settings',
  z.object({ FEE: z.coerce.number(), PATH: z.string().default('none') }),
)

export const counter = dependency('counter', () => ({ count: -1_000 }))

const database = sql({ migrations: new URL('../audit/migrations/', import.meta.url) })

const probeService = service(probe, database, {
  dependencies: [settings, counter],
  handlers: {
    look: ({ use }) => {
      use(counter).count += 1
      return { count: use(counter).count, path: use(settings).PATH, fee: use(settings).FEE }
    },
  },
})

export const configured = system('configured', { services: [probeService] })
