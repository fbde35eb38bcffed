/** The service of the `shards` benchmark: an idempotent command that adds a line to a customer's cart. */
import { z } from 'zod'
import { command, contract } from '../../src/calls/model/contract.ts'
import { service, type Service } from '../../src/services/model/service.ts'
import { sharded } from '../../src/extensions/sharding/declarations/sharding.ts'
import type { SqlExecutor } from '../../src/core/model/executor.ts'
import { noMigrations } from '../method/services.ts'

/** The customer whose bucket is moved. */
export const MOVED_CUSTOMER = 'moved'

/** The service's only migration. */
export const TABLES = `
  create table carts (customer text primary key, lines int not null);
  create table cart_lines (customer text not null, id uuid not null, note text not null, primary key (customer, id));`

/** The contract of both variants. */
export const carts = contract('carts', {
  add: command({
    input: z.object({ customer: z.string(), id: z.string() }),
    output: z.null(),
    idempotencyKey: 'from-caller',
  }),
})

async function add({
  tx,
  input: { customer, id },
}: {
  readonly tx: SqlExecutor
  readonly input: { readonly customer: string; readonly id: string }
}): Promise<null> {
  await tx.query(`insert into cart_lines values ($1, $2, '')`, [customer, id])
  await tx.query(
    'insert into carts values ($1, 1) on conflict (customer) do update set lines = carts.lines + 1',
    [customer],
  )
  return null
}

/** The declaration of the sharded database. */
export const database = sharded(noMigrations, {
  tables: { carts: 'customer', cart_lines: 'customer' },
  shards: ['a', 'b'],
})

/** The service on one database. */
export const unshardedService: Service = service(carts, noMigrations, { handlers: { add } })

/** The same handler on two shards. */
export const shardedService: Service = service(carts, database, {
  shardBy: { add: ({ input }) => input.customer },
  handlers: { add },
})
