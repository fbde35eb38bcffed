/**
 * The system of the stress run as the simulation sees it: `writers` emits events with a key, without one
 * and for later, `readers` writes them down and now and then fails for no reason.
 */
import { command, contract, event, service, sql, system, subscribe } from 'holdfast'
import type { SqlExecutor } from 'holdfast'
import { z } from 'zod'

const Mark = z.object({ id: z.string(), key: z.string(), n: z.int() })

/** What the writers promise. */
export const writers = contract('writers', {
  write: command({
    input: z.object({ id: z.string(), keys: z.array(z.string()) }),
    idempotencyKey: ({ id }) => id,
    refuses: { regret: z.object({}) },
  }),
  kept: event({ payload: Mark, orderingKey: ({ key }) => key }),
  loose: event({ payload: Mark }),
  later: event({ payload: Mark }),
})

const writing = service(writers, sql({ migrations: new URL('./writers/', import.meta.url) }), {
  handlers: {
    write: async ({ tx, input: { id, keys }, emit, refuse }) => {
      for (const key of keys) {
        const { rows } = await tx.query<{ n: number }>(
          'update line set n = n + 1 where key = $1 returning n',
          [key],
        )
        emit.kept({ id: `${id} ${key}`, key, n: rows[0]?.n ?? 0 })
        await tx.query('insert into written (id) values ($1)', [`${id} ${key}`])
      }
      emit.loose({ id: `${id} loose`, key: '', n: 0 })
      emit.later({ id: `${id} later`, key: '', n: 0 }, { delay: '2s' })
      await tx.query('insert into written (id) values ($1), ($2)', [`${id} loose`, `${id} later`])
      // One in ten is undone after all of it.
      return id.endsWith('7') ? refuse.regret({}) : undefined
    },
  },
})

async function read({ tx, event: { id, key, n } }: Reading): Promise<void> {
  if (Math.random() < 0.05) throw new Error('a reader has a bad moment')
  await tx.query('insert into seen (id, key, n) values ($1, $2, $3)', [id, key, n])
}

interface Reading {
  readonly tx: SqlExecutor
  readonly event: z.infer<typeof Mark>
}

const reading = service(
  contract('readers', {}),
  sql({ migrations: new URL('./readers/', import.meta.url) }),
  {
    handlers: {},
    subscriptions: [subscribe(writers.kept, read), subscribe(writers.loose, read), subscribe(writers.later, read)],
  },
)

/** Both. */
export const stressed = system('stressed', { services: [writing, reading] })
