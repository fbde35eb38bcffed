/**
 * A counter that moves between shards while it is in use, in three steps: seal, copy and publish.
 *
 * The new shard must know which commands the old shard has applied, or a retried command is counted
 * twice. The old shard must accept no writes after it has been copied.
 */
import type { SqlExecutor } from 'holdfast'
import { command, contract, query, type Service, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const Copy = z.object({ total: z.int(), seen: z.array(z.string()).max(1_000) })

const shard = {
  add: command({
    input: z.object({ id: z.string() }),
    refuses: { moved: z.object({}) },
    idempotencyKey: ({ id }) => id,
  }),
  seal: command({ input: z.object({}), output: Copy, idempotencyKey: () => 'seal' }),
  open: command({ input: Copy, idempotencyKey: () => 'open' }),
}

export const old = contract('old', shard)
export const young = contract('young', shard)

export const directory = contract('directory', {
  where: query({ input: z.object({}), output: z.object({ owner: z.enum(['old', 'young']) }) }),
  publish: command({ input: z.object({}), idempotencyKey: () => 'publish' }),
})

function shardService(own: typeof old): Service {
  return service(own, database, {
    handlers: {
      add: async ({ tx, input, refuse }) => {
        const { rowCount } = await tx.query(
          'insert into seen (id) values ($1) on conflict do nothing',
          [input.id],
        )
        const counted = rowCount === 0 ? 0 : 1
        const added = await tx.query(`update shelf set total = total + $1 where state = 'open'`, [
          counted,
        ])
        return added.rowCount === 0 ? refuse.moved({}) : undefined
      },
      seal: async ({ tx }) => {
        await tx.query(`update shelf set state = 'sealed'`)
        const { rows } = await tx.query<{ total: number }>('select total from shelf')
        return { total: rows[0]?.total ?? 0, seen: await listSeenIds(tx) }
      },
      open: async ({ tx, input }) => {
        await tx.query(`update shelf set state = 'open', total = $1`, [input.total])
        await tx.query('insert into seen (id) select unnest($1::text[])', [input.seen])
      },
    },
  })
}

async function listSeenIds(tx: SqlExecutor): Promise<string[]> {
  const { rows } = await tx.query<{ id: string }>('select id from seen order by id')
  return rows.map(({ id }) => id)
}

const directoryService = service(directory, database, {
  handlers: {
    where: async ({ tx }) => {
      const { rows } = await tx.query('select 1 from seen')
      return { owner: rows.length === 0 ? 'old' : 'young' }
    },
    publish: async ({ tx }) => {
      await tx.query(`insert into seen (id) values ('published')`)
    },
  },
})

export const moving = system('moving', {
  services: [shardService(old), shardService(young), directoryService],
})
