/** A sharded `ledger` that consumes the topic `sharded.in`. */
import { subscribe } from 'holdfast'
import { contract, external, service, sql, system, type System } from 'holdfast/services'
import { sharded } from 'holdfast/sharding'
import { declareShop } from '../system.ts'

const { billing } = declareShop('sharded')
const db = sharded(sql({ migrations: new URL('./migrations/', import.meta.url) }), {
  tables: { seen: 'key' },
  shards: ['a', 'b'],
})

const ledger = service(contract('ledger', {}), db, {
  shardBy: {},
  handlers: {},
  subscriptions: [
    subscribe(
      billing.invoiced,
      async ({ tx, event }) => {
        await tx.query('insert into seen (key, n) values ($1, $2)', [event.key, event.n])
      },
      { shardBy: ({ event }) => event.key },
    ),
  ],
})

/** The system. */
export const shardedShop: System = system('sharded', {
  services: [ledger],
  external: [external(billing)],
})
