/**
 * A service that keeps a counter in a module-level variable.
 */
import { contract, query, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

export const counter = contract('counter', {
  count: query({ input: z.object({}), output: z.object({ count: z.int() }) }),
})

let count = 0

const database = sql({ migrations: new URL('../audit/migrations/', import.meta.url) })

const counterService = service(counter, database, {
  handlers: {
    count: () => {
      count += 1
      return { count }
    },
  },
})

export const counting = system('counting', { services: [counterService] })
