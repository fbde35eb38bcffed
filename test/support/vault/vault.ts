/**
 * The system of the quorum tests. `vault` stores an item, and then tells `mirror` about it twice: with
 * an event, and from a workflow.
 */
import { event, workflow, type SqlExecutor, subscribe } from 'holdfast'
import {
  command,
  contract,
  edge,
  query,
  service,
  sql,
  system,
  type System,
} from 'holdfast/services'
import type { Durability } from '../../../src/core/model/executor.ts'
import { z } from 'zod'

const Item = z.object({ id: z.string() })
const keyed = command({ input: Item, idempotencyKey: ({ id }) => id })

export const vault = contract('vault', {
  store: keyed,
  has: query({ input: Item, output: z.boolean() }),
  stored: event({ payload: Item }),
})
const mirror = contract('mirror', { copy: command({ input: Item, idempotencyKey: 'from-caller' }) })
const copies = edge(mirror, { only: ['copy'], deadline: '3s' })
const migrations = new URL('./migrations/', import.meta.url)

async function save(tx: SqlExecutor, id: string): Promise<void> {
  await tx.query('insert into item values ($1) on conflict do nothing', [id])
}

/** Builds the system. The durability applies to `vault`. */
export function createVault(durability: Durability): System {
  const database = sql({ migrations, durability })
  const copying = workflow(vault, database, {
    name: 'copying',
    input: Item,
    id: ({ id }) => id,
    deadline: '1h',
    run: (w, item) => w.call('copy', copies.copy, item, { pivot: true }),
  })
  const vaultService = service(vault, database, {
    uses: [copies],
    workflows: [copying],
    handlers: {
      store: async ({ tx, input, emit, workflows }) => {
        await save(tx, input.id)
        emit.stored(input)
        await workflows.start(copying, input)
      },
      has: async ({ tx, input }) =>
        (await tx.query('select from item where id = $1', [input.id])).rowCount > 0,
    },
  })
  const mirrorService = service(mirror, sql({ migrations }), {
    handlers: { copy: ({ tx, input }) => save(tx, `workflow ${input.id}`) },
    subscriptions: [
      subscribe(vault.stored, ({ tx, id, event: item }) => save(tx, `event ${item.id} ${id}`)),
    ],
  })
  return system('vaults', { services: [vaultService, mirrorService] })
}
