/**
 * A sharded service that stores one row for each command, so that a test can count each shard's load.
 */
import { command, contract, query, service, sql, system } from 'holdfast/services'
import { sharded } from 'holdfast/sharding'
import { z } from 'zod'

const usage = contract('usage', {
  hit: command({
    input: z.object({ tenant: z.string(), id: z.string() }),
    output: z.null(),
    idempotencyKey: ({ id }) => id,
    idempotencyScope: 'service',
    http: { route: 'POST /hits' },
  }),
  count: query({
    input: z.object({ tenant: z.string() }),
    output: z.number(),
    http: { route: 'GET /hits/:tenant' },
  }),
})

export const database = sharded(sql({ migrations: new URL('./migrations/', import.meta.url) }), {
  tables: { hits: 'tenant' },
  shards: ['a', 'b'],
  buckets: 64,
})

export const usageService = service(usage, database, {
  authorize: { hit: 'anyone', count: 'anyone' },
  shardBy: { hit: ({ input }) => input.tenant, count: ({ input }) => input.tenant },
  handlers: {
    hit: async ({ tx, input }) => {
      await tx.query('insert into hits values ($1, $2)', [input.tenant, input.id])
      return null
    },
    count: async ({ tx, input }) =>
      (await tx.query('select from hits where tenant = $1', [input.tenant])).rows.length,
  },
})

export const tenants = system('tenants', { services: [usageService] })
